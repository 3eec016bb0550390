package table

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/sys/paging"
	"github.com/dlnode/dlnode/internal/testutil/transcript"
)

// TestTranscripts runs the cases in testdata/*.txt.
func TestTranscripts(t *testing.T) {
	transcript.Run(t, "testdata/*.txt", func(t *testing.T) func(transcript.Command) string {
		var o Options
		var tb *Table
		var shown [][]string
		return func(c transcript.Command) (out string) {
			var err error
			text := strings.Join(c.Args, "") + c.Input
			switch c.Name {
			case "delimiter":
				o.Delimiter = text
			case "encoding":
				o.Encoding = text
			case "numbers": // of the last table
				for i := range tb.Len() {
					out += fmt.Sprintf("row %d in line %d\n", tb.Number(i), tb.Line(i))
				}
			case "read": // prints the rows unless they are those of the last table, and the notes
				if tb, err = Read(t.Context(), strings.NewReader(text), "a.csv", "", o); err != nil {
					return fmt.Sprintln("error:", err)
				}
				rows := append([][]string{tb.Columns()}, rowsOf(t, tb)...)
				out = fmt.Sprintf("%q\n", rows)
				if cmp.Equal(rows, shown) {
					out = "the same rows\n"
				} else if len(rows) > 10 {
					out = fmt.Sprintln(tb.Len(), "rows")
				}
				broken, _ := tb.Broken()
				for _, b := range broken {
					out += fmt.Sprintf("malformed row %d in line %d: %v\n", b.Number, b.Line, b.Err)
				}
				shown, out = rows, out+notes(tb)
			default:
				t.Fatalf("unknown command %s", c.Name)
			}
			return out
		}
	})
}

// read returns the names and the rows of a text.
func read(t testing.TB, text string, o Options) (*Table, [][]string) {
	t.Helper()
	tb, err := Read(t.Context(), strings.NewReader(text), "a.csv", t.TempDir(), o)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return tb, append([][]string{tb.Columns()}, rowsOf(t, tb)...)
}

func rowsOf(t testing.TB, tb *Table) (all [][]string) {
	t.Helper()
	var fields [][]byte
	var err error
	for i := range tb.Len() {
		if fields, err = tb.Row(i, fields); err != nil {
			t.Fatal(err)
		}
		row := make([]string, len(fields))
		for k, f := range fields {
			row[k] = string(f)
		}
		all = append(all, row)
	}
	return all
}

// listing returns the rows of a table and then its malformed rows, each with its line.
func listing(t *testing.T, tb *Table) (rows, broken []string) {
	t.Helper()
	for i, row := range rowsOf(t, tb) {
		rows = append(rows, fmt.Sprintf("%d: %s", tb.Line(i), strings.Join(row, "|")))
	}
	all, _ := tb.Broken()
	for _, b := range all {
		broken = append(broken, fmt.Sprintf("%d: %v", b.Line, b.Err))
	}
	return rows, broken
}

// notes returns the notes as lines; those that are warnings begin with an exclamation mark.
func notes(tb *Table) string {
	var b strings.Builder
	for _, n := range tb.Notes() {
		if n.Warning {
			b.WriteString("! ")
		}
		fmt.Fprintf(&b, "%s\n", n.Text)
	}
	return b.String()
}

func TestALargeFileIsReadInPlace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.csv")
	if err := os.WriteFile(path, []byte("a,b\n1,x\n2,y\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	b, release, err := paging.Map(f, 12)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	tb, err := parse(t.Context(), b, path, t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	tb.release = release
	if got := rowsOf(t, tb); !cmp.Equal(got, [][]string{{"1", "x"}, {"2", "y"}}) {
		t.Errorf("rows are %q", got)
	}
	if err := errors.Join(tb.Close(), tb.Close()); err != nil {
		t.Error(err)
	}
}

// A large file that is not a table is rejected without reading all of it.
func TestOtherFilesAreRejectedByTheirBeginning(t *testing.T) {
	for _, head := range []string{strings.Repeat("\x00", kindBytes), "%PDF-1.7" + strings.Repeat("x", kindBytes)} {
		rest := iotest.ErrReader(errors.New("the rest is read"))
		_, err := Read(t.Context(), io.MultiReader(strings.NewReader(head), rest), "a.csv", t.TempDir(), Options{})
		if err == nil || !strings.Contains(err.Error(), "a.csv: this is ") && !strings.Contains(err.Error(), "a.csv: not a text file") {
			t.Errorf("%q…: %v", head[:8], err)
		}
	}
}
