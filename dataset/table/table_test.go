package table

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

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

func TestOldMacsBreakLinesInAFieldAsOthersDo(t *testing.T) {
	_, got := read(t, "text,label\r\"two\nlines\",a\rone,b\r", Options{})
	if diff := cmp.Diff([][]string{{"text", "label"}, {"two\nlines", "a"}, {"one", "b"}}, got); diff != "" {
		t.Error(diff)
	}
}

func TestProgramsWriteTheSameTableInManyWays(t *testing.T) {
	want := [][]string{{"name", "size"}, {"Ann", "1"}, {"Bo, jr", "2"}, {"Cy", "3"}, {"Di", "4"}}
	for name, c := range map[string]struct{ text, notes string }{
		"plain":                    {"name,size\nAnn,1\n\"Bo, jr\",2\nCy,3\nDi,4\n", ""},
		"Windows, a blank line":    {"name,size\r\nAnn,1\r\n\r\n\"Bo, jr\",2\r\nCy,3\r\nDi,4", ""},
		"old Mac":                  {"name,size\rAnn,1\r\"Bo, jr\",2\rCy,3\rDi,4\r", ""},
		"old Mac, edited later":    {"name,size\rAnn,1\r\"Bo, jr\",2\rCy,3\rDi,4\r\n", ""},
		"a mark":                   {"\ufeffname,size\nAnn,1\n\"Bo, jr\",2\nCy,3\nDi,4\n", ""},
		"semicolons":               {"name;size\nAnn;1\nBo, jr;2\nCy;3\nDi;4\n", "the separator is a semicolon"},
		"bars":                     {"name|size\nAnn|1\nBo, jr|2\nCy|3\nDi|4\n", "the separator is a bar"},
		"tabs":                     {"name\tsize\nAnn\t1\nBo, jr\t2\nCy\t3\nDi\t4\n", ""},
		"tabs and quotes":          {"\"name\"\t\"size\"\n\"Ann\"\t1\n\"Bo, jr\"\t2\n\"Cy\"\t3\n\"Di\"\t4\n", ""},
		"all in quotes":            {"\"name\",\"size\"\n\"Ann\",\"1\"\n\"Bo, jr\",\"2\"\n\"Cy\",\"3\"\n\"Di\",\"4\"\n", ""},
		"single quotes":            {"'name','size'\n'Ann','1'\n'Bo, jr','2'\n'Cy','3'\n'Di','4'\n", "the fields are in single quotes"},
		"around names alone":       {"name;size\n'Ann';1\n'Bo, jr';2\n'Cy';3\n'Di';4\n", "the fields are in single quotes"},
		"spaces after commas":      {"name, size\nAnn,1\n \"Bo, jr\",2\nCy,3\nDi,4\n", ""},
		"sep= of Excel":            {"sep=;\r\nname;size\r\nAnn;1\r\nBo, jr;2\r\nCy;3\r\nDi;4\r\n", ""},
		"a separator at the end":   {"name,size,\nAnn,1,\n\"Bo, jr\",2,\nCy,3,\nDi,4,\n", ""},
		"at the end of rows alone": {"name,size\nAnn,1,\n\"Bo, jr\",2,\nCy,3,\nDi,4,\n", ""},
		"many empty columns":       {"name,size,,,\nAnn,1,,,\n\"Bo, jr\",2,,,\nCy,3,,,\nDi,4,,,\n", ""},
		"some empty fields":        {"name,size\nAnn,1\n\"Bo, jr\",2,,\nCy,3\nDi,4\n", ""},
		"rows of empty fields":     {"name,size\nAnn,1\n,\n\"Bo, jr\",2\nCy,3\nDi,4\n,\n,\n", ""},
		"a title":                  {"Guests of 2024\n\nname,size\nAnn,1\n\"Bo, jr\",2\nCy,3\nDi,4\n", `line 1 above the header skipped: "Guests of 2024"`},
		"titles of a spreadsheet":  {"Guests;\nof 2024;\n;\nname;size\nAnn;1\nBo, jr;2\nCy;3\nDi;4\n", `lines 1 to 2 above the header skipped: "Guests;"`},
		"names repeated":           {"name,size\nAnn,1\n\"Bo, jr\",2\nname,size\nCy,3\nDi,4\n", "the header is repeated 1 times, first in line 4; these lines are skipped"},
		"units":                    {"name,size\n,cm\nAnn,1\n\"Bo, jr\",2\nCy,3\nDi,4\n", `line 2 has units and is skipped: ",cm"`},
		"units in brackets":        {"name,size\n[-],[cm]\nAnn,1\n\"Bo, jr\",2\nCy,3\nDi,4\n", `line 2 has units and is skipped: "[-],[cm]"`},
		"a total":                  {"name,size\nAnn,1\n\"Bo, jr\",2\nCy,3\nDi,4\nTotal,10\n", `! skipped totals in line 6: "Total,10"`},
		"a mean":                   {"name,size\nAnn,1\n\"Bo, jr\",2\nCy,3\nDi,4\nMittelwert,\"2,5\"\n", `! skipped totals in line 6`},
		"a remark":                 {"name,size\nAnn,1\n\"Bo, jr\",2\nCy,3\nDi,4\n\nSource: the hotel\n(4 rows)\n", "! line 8 below the table is skipped: \"(4 rows)\"\n! line 7 below the table is skipped: \"Source: the hotel\""},
	} {
		tb, got := read(t, c.text, Options{})
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		if notes := notes(tb); !strings.Contains(notes, c.notes) {
			t.Errorf("%s: notes\n%swant\n%s", name, notes, c.notes)
		}
		if _, n := tb.Broken(); n > 0 {
			t.Errorf("%s: %d broken rows", name, n)
		}
	}
}

func TestALastRowIsNotATotalForOneMatchingNumber(t *testing.T) {
	for _, last := range []string{
		"Di,Average Exposure,2,5", // the word is a value of a column, the number the column's mean
		"Mean Street,x,2,7",       // only one of the numbers is a mean
	} {
		text := "name,kind,size,age\nAnn,x,1,60\nBo,x,2,31\nCy,x,3,12\n" + last + "\n"
		if tb, _ := read(t, text, Options{}); tb.Len() != 4 {
			t.Errorf("%q is skipped: %s", last, notes(tb))
		}
	}
}

func TestRowNamesOfRHaveAColumn(t *testing.T) {
	tb, got := read(t, "\"x\",\"y\"\n\"1\",5,\"a\"\n\"2\",6,\"b\"\n\"3\",7,\"a\"\n", Options{})
	if want := [][]string{{"", "x", "y"}, {"1", "5", "a"}, {"2", "6", "b"}, {"3", "7", "a"}}; !cmp.Equal(want, got) {
		t.Errorf("got %q", got)
	}
	if !strings.Contains(notes(tb), "as written by R") {
		t.Errorf("notes are %q", notes(tb))
	}
}

func TestFieldsKeepWhatTheyHold(t *testing.T) {
	for text, want := range map[string][]string{
		"a,b\n1,\"x\r\ny \"\"z\"\"\"\n":       {"1", "x\ny \"z\""}, // line breaks and quotes
		"a,b\n1,say \"it\"\n":                 {"1", `say "it"`},   // a quote inside
		"a\tb\n1\t\"Hello, you\n2\t\"x\" y\n": {"1", `"Hello, you`},
		"a;b\n1,5;2,25\n":                     {"1,5", "2,25"},
		"a;b\n1;x,y\n2;z\n":                   {"1", "x,y"},
		"a,b\n1, x \n":                        {"1", " x "},
		"a,b\n's-Gravenhage,1\n't Zand,2\n":   {"'s-Gravenhage", "1"}, // apostrophes
		"a,b\n'x',1\n'y',2\n't Zand,3\n":      {"'x'", "1"},
		"a,b\n,\"\"\n1,x\n":                   {"1", "x"},
	} {
		if _, got := read(t, text, Options{}); !cmp.Equal(want, got[1]) {
			t.Errorf("%q: first row is %q", text, got[1])
		}
	}
}

func TestRowsThatDontFitAreBroken(t *testing.T) {
	tb, got := read(t, "a,b,c\n1,2,3\n4,5\n6,7,8,9\n\"x,1,2\ny,\"1\"2,3\nz\xff,1,2\n1,2,3\n", Options{Encoding: "utf-8"})
	broken, n := tb.Broken()
	var text strings.Builder
	for _, b := range broken {
		fmt.Fprintf(&text, "%d, line %d: %v\n", b.Number, b.Line, b.Err)
	}
	want := `1, line 3: 2 fields, want 3
2, line 4: 4 fields, want 3
3, line 5: field 1: unexpected "1\"2" after the closing quote
4, line 6: field 2: unexpected "2" after the closing quote
5, line 7: field 1 is not UTF-8: "z\xff"
`
	if diff := cmp.Diff(want, text.String()); diff != "" {
		t.Error(diff)
	}
	if n != 5 || len(got) != 3 || tb.Number(0) != 0 || tb.Number(1) != 6 || tb.Line(1) != 8 {
		t.Errorf("%d broken rows of which the first are\n%s%q", n, text.String(), got)
	}
}

func TestAnAmbiguousLayoutIsAnError(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "no rows",
		"\n\n":                    "no rows",
		"a,b\n1,5,2,5\n3,5,4,5\n": "the header has 2 columns, but the rows have 4 fields (do unquoted numbers contain commas?)",
		"a,b,a\n1,2,3\n":          `a.csv:1: columns 1 and 3 have the same name "a"`,
		"a b c\n1 2 x\n3 4 y\n":   "separated by whitespace",
		"x;a|y\n1;b|2\n":          "set delimiter",
	} {
		_, err := Read(t.Context(), strings.NewReader(text), "a.csv", t.TempDir(), Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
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
	b, release, err := mapFile(f, 12)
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
