package dataset

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// stored returns the preprocessing of a dataset, encoded and decoded as in a checkpoint.
func stored(t testing.TB, d Dataset) *Preprocessing {
	t.Helper()
	b := PreprocessingOf(d.Info()).Encode()
	m, err := DecodePreprocessing(b)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(m.Encode(), b) {
		t.Fatalf("%s\ncomes back as\n%s", b, m.Encode())
	}
	return m
}

func TestNumbersHaveNoPreprocessing(t *testing.T) {
	if m := PreprocessingOf(Info{Input: []int{3}, Target: 1, Classes: 2}); m != nil || m.Encode() != nil {
		t.Errorf("%+v, encoded %s", m, m.Encode())
	}
	if m, err := DecodePreprocessing(nil); m != nil || err != nil {
		t.Errorf("of nothing: %+v, %v", m, err)
	}
}

func TestDifferencesInPreprocessingAreListed(t *testing.T) {
	long := make([]string, 50)
	for i := range long {
		long[i] = "class"
	}
	a := &Preprocessing{Input: []int{2}, ClassNames: []string{"cat", "dog"}}
	b := &Preprocessing{Input: []int{2}, ClassNames: long}
	got := strings.Join(a.Differences("here", "there", b), "\n")
	want := `data: the class names: ["cat","dog"] here, ["class","class","class","class","class","class","class","class","class","class"… (401 bytes) there`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if d := a.Differences("here", "there", a); len(d) > 0 {
		t.Errorf("a differs from itself: %q", d)
	}
	if d := a.Differences("here", "there", nil); len(d) != 1 {
		t.Errorf("without preprocessing there: %q", d)
	}
}

// Whatever a checkpoint brings along, it is rejected, or can be used.
func FuzzDecodePreprocessing(f *testing.F) {
	image := asPNG(f, 3, 2, "010203")
	f.Add([]byte(`{"input":[2,3,3],"class_names":["a","b"],"preprocess":{"image":{"height":2,"width":3,"color":"rgb","filter":"bicubic"}}}`))
	f.Add([]byte(`{"input":[4],"preprocess":{"text":{"num_words":9,"lower":true,"filters":".","split":" ","oov_token":"?","maxlen":4,"padding":"post","truncating":"pre","words":["?","a"]}}}`))
	f.Add([]byte(`{"input":[3],"preprocess":{"table":{"columns":[{"name":"a","names":["x","y"],"center":0,"scale":1},{"name":"b","center":1e308,"scale":-1e-300}]}}}`))
	fuzz.Run(f, func(t *testing.T, b []byte) {
		m, err := DecodePreprocessing(b)
		if err != nil || m == nil || m.InputLen() > 1<<16 {
			return
		}
		again, err := DecodePreprocessing(m.Encode())
		if err != nil || len(m.Differences("a", "b", again)) > 0 {
			t.Fatalf("comes back as %+v, %v", again, err)
		}
		x := make([]float32, m.InputLen())
		switch p := m.Preprocess; {
		case p == nil:
		case p.Image != nil:
			err = m.Image(image, x)
		case p.Text != nil:
			m.Text("a b. A ?", x)
			m.Words(x)
		case p.Table != nil:
			err = m.Row(func(name string) string { return name }, x)
		}
		if bad := checkFinite("input", x); err == nil && bad != nil {
			t.Error(bad)
		}
	})
}

// Whatever comes as a table, it ends, and every row has a field for each column.
func FuzzReadRows(f *testing.F) {
	for _, text := range []string{spamCSV, "a\tb\n\n1\t2\r\n3\n", "\ufeffa,b\n\"1\n2\",3\n\"", "a,a\n", "\"", "\r\n\r\n1,2"} {
		f.Add([]byte(text), false, true)
		f.Add([]byte(text), true, false)
	}
	fuzz.Run(f, func(t *testing.T, b []byte, tab, named bool) {
		rows, err := readRows(bytes.NewReader(b), tab, named)
		if err != nil {
			return
		}
		for n := 0; ; n++ {
			fields, _, err := rows.Next()
			switch {
			case err == io.EOF:
				return
			case n > len(b):
				t.Fatalf("%d rows in %d bytes", n, len(b))
			case err == nil && len(fields) != len(rows.Header):
				t.Fatalf("row %d has %q, the header %q", n, fields, rows.Header)
			case err != nil && !errors.As(err, new(*brokenRow)):
				t.Fatal(err)
			}
		}
	})
}
