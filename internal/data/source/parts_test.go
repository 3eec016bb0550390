package source

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	reader "github.com/dlnode/dlnode/internal/data/table"
)

// bzip2Lines is the line {"x": 3, "y": "c"}, compressed.
const bzip2Lines = "\x42\x5a\x68\x39\x31\x41\x59\x26\x53\x59\x8c\x69\x21\x5d\x00\x00\x08\xd9\x80\x00\x10\x50" +
	"\x04\x08\x10\x08\x00\x00\x6a\x20\x00\x22\x1a\x98\x4c\xf5\x08\x06\x9a\x68\x2e\x96\xed\x88" +
	"\x3c\x3b\x0b\x85\xdc\x91\x4e\x14\x24\x23\x1a\x48\x57\x40"

// zstdOf returns a zstd frame with one uncompressed block.
func zstdOf(text string) string {
	frame := binary.LittleEndian.AppendUint32([]byte("\x28\xb5\x2f\xfd\xa0"), uint32(len(text)))
	const last = 1
	return string(frame) + string(binary.LittleEndian.AppendUint32(nil, uint32(len(text))<<3|last)[:3]) + text
}

// write writes the files to a new directory.
func (files tree) write(t *testing.T) (dir string) {
	t.Helper()
	all := fstest.MapFS{}
	for name, content := range files {
		all[name] = &fstest.MapFile{Data: []byte(content)}
	}
	dir = t.TempDir()
	if err := os.CopyFS(dir, all); err != nil {
		t.Fatal(err)
	}
	return dir
}

// contents returns the header, the training rows and the test rows of a table, and then its notes; or the error. It
// checks that batches have the same fields as rows.
func contents(t *testing.T, s Table) (rows, notes string) {
	t.Helper()
	s.TempDir = t.TempDir()
	err := s.With(t.Context(), func(r *Records) error {
		rows = strings.Join(r.Header, ",")
		var columns []int
		for i := range r.Header {
			columns = append(columns, i)
		}
		for _, n := range r.Notes {
			notes += n.Text + "\n"
		}
		return r.EachBatch(t.Context(), append(r.Train, r.Test...), columns, func(b *Batch) error {
			for i, row := range b.Rows {
				fields, err := r.Fields(row, nil)
				if err != nil {
					return err
				}
				separator := " | "
				if len(r.Test) > 0 && row == r.Test[0] {
					separator = " | test: "
				}
				for k, field := range fields {
					if got := b.Columns[k].Field(i); string(got) != string(field) {
						return fmt.Errorf("row %d has %q in a batch, and %q alone", row, got, field)
					}
					rows, separator = rows+separator+string(field), ","
				}
			}
			return nil
		})
	})
	if err != nil {
		return "", filepath.ToSlash(err.Error())
	}
	return rows, notes
}

func TestPartsBehaveAsTheirConcatenation(t *testing.T) {
	const rare = `{"x": 5, "y": "e", "z": 7}` + "\n"
	for name, c := range map[string]struct {
		files      tree
		rows, note string
	}{
		"compressed": {tree{"1.jsonl.zst": zstdOf(jsonLines), "2.jsonl.bz2": bzip2Lines + bzip2Lines, "3.csv": delimited},
			"x,y | 1,a | 2,b | 3,c | 3,c | 1,a", ""},
		"truncated": {tree{"1.jsonl.zst": zstdOf(jsonLines)[:30], "2.jsonl": jsonLines}, "", "the file is truncated"},
		"empty": {tree{"0.json": "", "1.json": jsonLines, "2.json": "[]\n", "3.json.zst": zstdOf("\n")},
			"x,y | 1,a | 2,b", "empty files: 0.json, 2.json, 3.json.zst"},
		"only a header": {tree{"0.csv": "old\n", "1.csv": delimited}, "x,y | 1,a", ""},
		"all empty":     {tree{"train-0.csv": "", "train-1.csv": "", "test.csv": delimited}, "", "train-0.csv: no rows"},
		"absent key": {tree{"0.jsonl": jsonLines, "1.jsonl": rare},
			"x,y,z | 1,a, | 2,b, | 5,e,7", "such as 0.jsonl, have missing values there: z"},
		"key absent from a split": {tree{"train.jsonl": jsonLines + rare, "test.jsonl": jsonLines},
			"x,y,z | 1,a, | 2,b, | 5,e,7 | test: 1,a, | 2,b,", ""},
		"unlabeled test set": {tree{"train.jsonl": jsonLines, "test.jsonl": `{"x": 3}`},
			"x,y | 1,a | 2,b", "the test files are not used"},
		"other table":  {tree{"a.jsonl": jsonLines, "b.jsonl": `{"x": 3, "name": "n", "age": 4}`}, "", "the same columns"},
		"other header": {tree{"a.csv": delimited, "b.csv": "x,y,z\n1,a,2\n"}, "", "the same columns"},
		"row names":    {tree{"a.csv": ",x,y\n0,3,c\n", "b.csv": delimited}, "x,y | 3,c | 1,a", ""},
		"partitions": {tree{"k=a%20b/0.csv": delimited, "k=test/0.csv": delimited, "rest.csv": delimited},
			"k,x,y | a b,1,a | test,1,a | ,1,a", ""},
		"stored partition": {tree{"y=A/0.csv": delimited, "y=b/0.csv": "x\n2\n"}, "x,y | 1,a | 2,b", ""},
	} {
		t.Run(name, func(t *testing.T) {
			rows, notes := contents(t, Table{Path: c.files.write(t), Partitions: true})
			if rows != c.rows || !strings.Contains(notes, c.note) {
				t.Errorf("got %s\n%s\nwant %s\n%s", rows, notes, c.rows, c.note)
			}
		})
	}
}

func TestPartitionsAreColumnsOfOtherFilesToo(t *testing.T) {
	dir := tree{"day=1/0.csv": delimited, "day=2/0.csv": delimited, "day=3/0.csv": delimited}.write(t)
	early, last := filepath.Join(dir, "day=[12]"), filepath.Join(dir, "day=3")
	for want, s := range map[string]Table{
		"day,x,y | 1,1,a | 2,1,a | test: 3,1,a": {Path: early, Test: last, Partitions: true},
		"x,y | 1,a | 1,a":                       {Path: early},
		"x,y | 1,a":                             {Path: last, Partitions: true},
		"day,x,y | 3,1,a":                       {Path: last, Partitions: true, Format: reader.Options{Lenient: true}},
		`day,x,y | "1","1","a" | "2","1","a"`:   {Path: early, Partitions: true, Format: reader.Options{JSONFields: true}},
	} {
		if rows, notes := contents(t, s); rows != want {
			t.Errorf("got %s\n%s\nwant %s", rows, notes, want)
		}
	}
}

func TestOlderRunsKeepTheirFiles(t *testing.T) {
	dir := tree{
		"variant=control/0.csv": delimited, "variant=test/0.csv": "x,y\n2,b\n", "variant=control/1.jsonl.bz2": bzip2Lines,
	}.write(t)
	for version, want := range map[int]string{9: "x,y | 1,a | test: 2,b", 10: "x,y | 1,a | 3,c | 2,b"} {
		if rows, notes := contents(t, Table{Path: dir, Format: reader.Options{Numerics: version}}); rows != want {
			t.Errorf("numerics %d: got %s\n%s\nwant %s", version, rows, notes, want)
		}
	}
}
