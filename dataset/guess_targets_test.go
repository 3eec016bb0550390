package dataset

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func TestTheTargetIsTheOneThatPeopleExpect(t *testing.T) {
	const row = "%d,%d.5,%d\n"
	for header, want := range map[string]string{
		"a,b,y": "y", "a,b,c": "c", "table,b,c": "c", // the file is called table.csv
		"Price,rooms,area": "Price", "class,b,c": "class", "a,Target,price": "Target", "a,b,id": "b",
	} {
		var text strings.Builder
		text.WriteString(header + "\n")
		for i := range 9 {
			fmt.Fprintf(&text, row, i*i, i*3%7, i+1)
		}
		path := tableFiles(t, map[string]string{"table.csv": text.String()})("table.csv")
		g, err := GuessSpec(t.Context(), path, Hints{}, Env{CacheDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		if got := g.Spec.(*CSV).Target; got != want {
			t.Errorf("%s: column %s is assumed to be the target, want %s", header, got, want)
		}
	}
}

func TestArraysToTrainWithAreFound(t *testing.T) {
	const n = 12
	bytesOf := func(shape string, size, most int) []byte {
		return append(npyHead("|u1", fmt.Sprintf("(%d,%s)", n, shape)), bytes.Repeat([]byte{0, 1, byte(most)}, n*size/3)...)
	}
	images, vectors := bytesOf("6,6", 36, 200), bytesOf("3", 3, 9)
	classes, numbers := bytesOf("", 1, 2), bytesOf("", 1, 200)
	for _, c := range []struct {
		files      map[string][]byte
		target     string
		want, fail string
	}{
		{files: map[string][]byte{"x": vectors, "y": classes}, want: "x y   3 1"},
		{files: map[string][]byte{"X": vectors, "Y": numbers}, want: "X Y   0 1"},
		{files: map[string][]byte{"x_train": images, "y_train": classes, "x_test": images, "y_test": classes, "x_val": images}, want: "x_train y_train x_test y_test 3 255"},
		{files: map[string][]byte{"train_images": images, "train_labels": classes, "test_images": images}, want: "train_images train_labels   3 255"},
		{files: map[string][]byte{"arr_0": classes, "arr_1": vectors}, want: "arr_1 arr_0   3 1"},
		{files: map[string][]byte{"x": vectors, "a": numbers, "b": classes}, target: "b", want: "x b   3 1"},
		{files: map[string][]byte{"a": vectors, "b": numbers, "c": classes}, fail: "a [12 3], b [12], c [12]"},
		{files: map[string][]byte{"x": vectors, "y": classes}, target: "z", fail: "want x or y"},
	} {
		files := map[string][]byte{}
		for name, b := range c.files {
			files[name+".npy"] = b
		}
		g, err := GuessSpec(t.Context(), writeTree(t, files), Hints{Target: c.target}, Env{CacheDir: t.TempDir()})
		if err != nil {
			if c.fail == "" || !strings.Contains(err.Error(), c.fail) {
				t.Errorf("%s: %v", cmp.Or(c.want, c.fail), err)
			}
			continue
		}
		s := g.Spec.(*NPZ)
		if got := fmt.Sprintln(s.X, s.Y, s.XTest, s.YTest, s.Classes, s.Scale); got != c.want+"\n" {
			t.Errorf("got %s, want %s", got, cmp.Or(c.want, c.fail))
		}
		if _, _, err := g.Open(t.Context(), Env{CacheDir: t.TempDir()}); err != nil {
			t.Error(err)
		}
	}
}
