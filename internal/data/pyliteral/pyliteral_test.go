package pyliteral

import "testing"

// The literals are cells that pandas' to_csv has written, with NumPy 2.
func TestPrintedValuesBecomeJSON(t *testing.T) {
	t.Parallel()
	for literal, want := range map[string]string{
		`{'a': "it's", 'b': None, 'c': True, 'n': nan}`:        `{"a":"it's","b":null,"c":true,"n":null}`,
		`[np.float64(0.5), np.float32(1e+20)]`:                 `[0.5,1e+20]`,
		`{'v': array([1.0e+00, 2.5e+10], dtype=float32)}`:      `{"v":[1.0e+00,2.5e+10]}`,
		`{'w': array([1., 2.]), 'x': array([1.e+20])}`:         `{"w":[1.0,2.0],"x":[1.0e+20]}`,
		`{'i': np.int64(3), 's': np.str_('x'), 't': np.True_}`: `{"i":3,"s":"x","t":true}`,
		`(array(['a', 'b'], dtype='<U1'), (1, 2))`:             `[["a","b"],[1,2]]`,
		`['array(' 'dtype=x' 'nan' '1.']`:                      `["array(","dtype=x","nan","1."]`,
	} {
		if got := ToJSON(literal); string(got) != want {
			t.Errorf("%s: got %s, want %s", literal, got, want)
		}
	}
}
