package weights

import (
	"reflect"
	"strings"
	"testing"
)

func TestPicklesBuildTheValuesOfPython(t *testing.T) {
	for code, want := range map[string]any{
		"J\xfe\xff\xff\xff.":                    int64(-2),
		"\x8a\x02\x00\xff.":                     int64(-256),
		"G\x40\x04\x00\x00\x00\x00\x00\x00.":    2.5,
		"Nr\x01\x01\x00\x000j\x01\x01\x00\x00.": nil,
		"\x8c\x01a\x94h\x00\x93.":               global("a.a"),
		"]K\x01a.":                              &list{[]any{int64(1)}},
	} {
		if got, err := newTorchPickle([]byte(code)).run(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %#v, %v, want %#v", code, got, err, want)
		}
	}
}

func TestACorruptPickleReportsItsFirstError(t *testing.T) {
	for code, want := range map[string]string{
		"Nh":      "byte 1: unexpected end of pickle",
		"ctorch":  "byte 0: unexpected end of pickle",
		"Nh\x07.": "byte 1: corrupt pickle: reference to a missing memo entry",
		"NR.":     "byte 1: corrupt pickle: stack underflow",
		"NNR.":    "byte 2: corrupt pickle: call of a value that is not a function",
		"NN\x93.": "byte 2: corrupt pickle: the name of a global is not a string",
		"Nt.":     "byte 1: corrupt pickle: missing MARK",
		"Na.":     "byte 1: corrupt pickle: no container for the items",
		"NNa.":    "byte 2: corrupt pickle: items added to a value that is not a container",
	} {
		if _, err := newTorchPickle([]byte(code)).run(); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", code, err, want)
		}
	}
}
