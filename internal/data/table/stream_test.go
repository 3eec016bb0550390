package table

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestAStreamHasTheRowsOfTheWholeTable(t *testing.T) {
	csv, lines, array := "\ufeffTitle\nn;text\n", "", "["
	for i := range 300 {
		csv += fmt.Sprintf([]string{"%d;plain\r\n", "%d;\"two\n\nlines; \"\"quoted\"\"\"\n", "\n%d;a;b\n", "%d;é\nn;text\n", "%d;\"a\"b\n"}[i%5], i*i)
		lines += fmt.Sprintf([]string{"{\"n\": %d, \"text\": \"a\"}\n", "\n{\"text\": \"b\", \"n\": %d}\n", "{\"n\": %d}\n", "{%d\n"}[i%4], i)
		array += fmt.Sprintf("{\"n\": %d},\n", i)
	}
	for _, c := range []struct {
		name, text string
		divided    bool
	}{
		{"CSV", csv + "7;\"unclosed\n8;x\n", true}, {"JSON Lines", lines, true}, {"Parquet", squares(t, 300), true},
		{"JSON array", array + "{}]", false}, {"workbook", fixture(t, "typed.xlsx"), false},
	} {
		whole, _ := read(t, c.text, Options{})
		wantRows, wantBroken := listing(t, whole)
		for _, size := range []int{400, 401, 433, 777} {
			s := NewStream(t.Context(), strings.NewReader(c.text), t.TempDir(), Options{})
			s.size = size
			var rows, broken []string
			blocks := 0
			for tb, err := s.Next(t.Context()); err != io.EOF; tb, err = s.Next(t.Context()) {
				if err != nil {
					t.Fatalf("%s: %v", c.name, err)
				}
				r, b := listing(t, tb)
				rows, broken, blocks = append(rows, r...), append(broken, b...), blocks+1
			}
			if diff := cmp.Diff(wantRows, rows) + cmp.Diff(wantBroken, broken); diff != "" || blocks > 1 != c.divided {
				t.Errorf("%s in %d blocks of %d bytes: %s", c.name, blocks, size, diff)
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestTotalsInLaterBlocksCauseAWarning(t *testing.T) {
	rows := "town,n\n" + strings.Repeat("Ulm,1\n", 100) + ",1\n" + strings.Repeat("Ulm,1\n", 99)
	for last, want := range map[string]string{
		"Total,200": `possible totals in line 202, kept as data: "Total,200"`,
		",200":      `possible totals in line 202, kept as data: ",200"`,
		"Bonn,200":  "",
	} {
		s := NewStream(t.Context(), strings.NewReader(rows+last), t.TempDir(), Options{})
		s.size = 400
		got := ""
		for tb, err := s.Next(t.Context()); err != io.EOF; tb, err = s.Next(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range tb.Notes() {
				got += n.Text
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", last, got, want)
		}
	}
}
