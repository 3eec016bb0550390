package frames

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// python/tests/test_sklearn.py tests training and predictions.

func TestInvalidRequestsAreAnsweredWithTheirErrors(t *testing.T) {
	texts := func(rows int) frame { return frame{rows, []series{{Name: "a", Type: "text"}}} }
	cases := []struct {
		request
		want string
	}{
		{request{Do: "dance"}, "unknown request"},
		{request{Do: "load"}, "unmarshal"},
		{request{Do: "predict"}, "no model is loaded"},
		{request{Do: "predict", Frame: texts(2)}, "does not have 2 values"},
		{request{Do: "predict", Frame: texts(1)}, "no text for row 0"},
		{request{Do: "jobs"}, "needs a feature"},
	}
	var in, out bytes.Buffer
	for _, c := range cases {
		if err := writeMessage(bufio.NewWriter(&in), c.request, [][]byte{make([]byte, wordBytes)}); err != nil {
			t.Fatal(err)
		}
	}
	if Answer(t.Context(), run.Loader{}, bytes.NewReader(in.Bytes()[:in.Len()-1]), io.Discard) == nil {
		t.Error("a truncated request is no error")
	}
	if err := Answer(t.Context(), run.Loader{}, &in, &out); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		if got, err := readMessage(&out); err != nil || !strings.Contains(string(got[0]), c.want) {
			t.Errorf("got %s, %v; want %q", got, err, c.want)
		}
	}
}

func TestTheJobOfAFrameKeepsItsRowsAndItsStrings(t *testing.T) {
	f := frame{Rows: 400}
	add := func(name, format string, distinct int) {
		c := series{Name: name, Type: "text"}
		for row := range f.Rows {
			c.Texts = append(c.Texts, fmt.Sprintf(format, row%distinct))
			c.data = binary.LittleEndian.AppendUint64(c.data, uint64(row))
		}
		f.Columns = append(f.Columns, c)
	}
	add("target", "%03d", 2) // a copy of y
	add("user id", "u%d", 40)
	add("serial", "%05d", f.Rows)
	add("price", "%d.5", f.Rows)
	add("y", "%d", 2)
	dir := t.TempDir()
	answer, err := writeJobs(t.Context(), request{Frame: f, Path: dir, Task: "classification", Seeds: []uint64{5, 6}})
	if want := []string{"target_2", "user_id", "serial", "price"}; err != nil || !slices.Equal(answer.Columns, want) {
		t.Fatalf("got %q, %v; want %q", answer.Columns, err, want)
	}
	text, err := os.ReadFile(filepath.Join(dir, "1", jobFile))
	if err != nil {
		t.Fatal(err)
	}
	j, err := job.Parse(jobFile, text)
	if err != nil {
		t.Fatal(err)
	}
	data := j.Data.(*dataset.CSV)
	if j.Seed != 6 || !data.KeepOrder || data.TestSplit != 0 || data.SplitByGroup != "" {
		t.Errorf("want the seed 6, and only the last rows held out:\n%s", text)
	}
	if !slices.Equal(data.Names, []string{"target_2"}) || !slices.Equal(data.Ignore, []string{"serial"}) {
		t.Errorf("want target_2 as a category, and only serial ignored:\n%s", text)
	}
}
