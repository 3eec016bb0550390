package source

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// catalogWith returns a table of some files. The content of a Parquet file is given as CSV.
func catalogWith(t *testing.T, files map[string]string) *Catalog {
	dir := t.TempDir()
	for name, text := range files {
		path, content := filepath.Join(dir, name), []byte(text)
		var rows [][]string
		for line := range strings.FieldsSeq(text) {
			rows = append(rows, strings.Split(line, ","))
		}
		var err error
		if strings.HasSuffix(name, ".parquet") && len(rows) > 1 {
			content, err = parquetfile.Encode(rows, 2)
		}
		if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o777), os.WriteFile(path, content, 0o666)); err != nil {
			t.Fatal(err)
		}
	}
	c, err := OpenCatalog(t.Context(), Location{Path: dir})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAScanYieldsTheColumnsOfItsQuery(t *testing.T) {
	t.Parallel()
	q := Query{Needs: Needs{Columns: []string{"a", "b"}, Optional: []string{"b"}}}
	for want, files := range map[string]map[string]string{
		"1/2 / 3/4": {"0.parquet": "a,b 1,2 , 3,4"},
		"/1 2/3":    {"0.parquet": "b,c 1,0", "1.parquet": "A,b,c 2,3,0"},
		"1/x 2/y":   {"b=x/0.parquet": "a 1", "b=y/0.parquet": "a 2"},
		"1/z":       {"b=z/0.csv": "a,c\n1,0\n"},
		"1/":        {"0.jsonl": `{"a": 1}`},
		"1/2 / / /": {"0.jsonl": `{"a": 1, "b": 2}` + "\n\n{}\n" + `{"a": null}` + "\n" + `{"b": null}`},
		"error":     {"0.jsonl": `{"b": 1}`},
		"1/2 error": {"0.csv": "a,b\n1,2\n", "1.csv": "a,c\n1,2\n"},
		"error 1/2": {"0.parquet": "PAR1truncated", "1.parquet": "a,b 1,2"},
	} {
		var got []string
		err := catalogWith(t, files).Scan(t.Context(), q, func(b *Block) error {
			if b.Err != nil {
				got = append(got, "error")
				return nil
			}
			first, second := match.Column(b.Header, "a"), match.Column(b.Header, "b")
			return b.Each(t.Context(), b.Train, func(_ int, fields [][]byte) error {
				got = append(got, fmt.Sprintf("%s/%s", fields[first], fields[second]))
				return nil
			})
		})
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("got %q and error %v, want %s", got, err, want)
		}
	}
}

func TestAScanDecodesNoOtherColumnAndEndsAtAnError(t *testing.T) {
	t.Parallel()
	c := catalogWith(t, map[string]string{"0.parquet": "a,b,c 1,2,3 1,2,3 1,2,3", "1.parquet": "a,b,c 1,2,3"})
	errEnough := errors.New("enough")
	var decoded []string
	err := c.Scan(t.Context(), Query{Needs: Needs{Columns: []string{"a"}}, Kept: []string{"c"}}, func(b *Block) error {
		decoded = append(decoded, b.Header...)
		return errEnough
	})
	if !errors.Is(err, errEnough) || len(decoded) != 1 {
		t.Errorf("got the columns %q and error %v", decoded, err)
	}
}
