package table

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestLinesAroundTheRowsAreNotRows(t *testing.T) {
	want := [][]string{{"town", "size"}, {"Ulm", "5"}, {"Bonn", "6"}, {"Jena", "7"}}
	for name, text := range map[string]string{
		"SQL Server":   "town,size\n----,----\nUlm,5\nBonn,6\nJena,7\n",
		"psql":         "town|size\n----+----\nUlm|5\nBonn|6\nJena|7\n",
		"joined files": "\ufefftown,size\nUlm,5\n\ufefftown,size\nBonn,6\nJena,7\n",
		"end of file":  "town,size\nUlm,5\nBonn,6\nJena,7\n\x1a",
		"psql, drawn":  "town|size\n----+----\nUlm|5\nBonn|6\nJena|7\n(3 rows)\n\n",
		"in a chat":    "```csv\ntown,size\nUlm,5\nBonn,6\nJena,7\n```\n",
		"no units":     "town,size\n,-\nUlm,5\nBonn,6\nJena,7\n",
		"comments":     "# a, b, c\n# d: 5\ntown,size\nUlm,5\nBonn,6\nJena,7\n",
	} {
		if _, got := read(t, text, Options{}); !cmp.Equal(want, got) {
			t.Errorf("%s: %s", name, cmp.Diff(want, got))
		}
	}
}

func TestGroupLabelsAreNotColumnNames(t *testing.T) {
	_, got := read(t, "place,,money\ntown,size,price\nUlm,5,7\nBonn,6,8\n", Options{})
	if want := [][]string{{"town", "size", "price"}, {"Ulm", "5", "7"}, {"Bonn", "6", "8"}}; !cmp.Equal(want, got) {
		t.Error(cmp.Diff(want, got))
	}
}

func TestColumnsWithoutNamesGetTheirNumbers(t *testing.T) {
	_, got := read(t, ",a,,b\n1,2,3,4\n2,3,4,5\n", Options{})
	if want := []string{"...1", "a", "...3", "b"}; !cmp.Equal(want, got[0]) {
		t.Error(cmp.Diff(want, got[0]))
	}
}

// TestWhitespaceSeparatesFieldsIfTheDelimiterSaysSo reads what R, pandas and SQL Server print.
func TestWhitespaceSeparatesFieldsIfTheDelimiterSaysSo(t *testing.T) {
	named, plain := [][]string{{"", "town", "size"}, {"1", "Ulm", "5"}, {"2", "Bad Ems", "6"}, {"3", "Jena", "7"}}, [][]string{{"town", "size"}, {"Ulm", "5"}, {"Bonn", "6"}, {"Jena", "7"}}
	for text, want := range map[string][][]string{
		"\"town\" \"size\"\n\"1\" \"Ulm\" 5\n\"2\" \"Bad Ems\" 6\n\"3\" \"Jena\" 7\n":  named,
		"   town  size\n0   Ulm     5\n1  Bonn     6\n2  Jena     7\n":                 {{"", "town", "size"}, {"0", "Ulm", "5"}, {"1", "Bonn", "6"}, {"2", "Jena", "7"}},
		"town size\n---- ----\nUlm     5\nBonn    6\nJena    7\n\n(3 rows affected)\n": plain,
		"town\t  size\r\nUlm \t5\r\nBonn\t6\r\nJena\t7\r\n":                            plain,
	} {
		if _, got := read(t, text, Options{Delimiter: Blank}); !cmp.Equal(want, got) {
			t.Errorf("%q: %s", text, cmp.Diff(want, got))
		}
		if strings.Contains(text, "\t") {
			continue
		}
		if _, err := Read(t.Context(), strings.NewReader(text), "", t.TempDir(), Options{}); err == nil || !strings.Contains(err.Error(), "set delimiter to blank") {
			t.Errorf("%q without a delimiter: %v", text, err)
		}
	}
}

func TestUnsupportedSeparatorsAreReported(t *testing.T) {
	for text, want := range map[string]string{
		"town，size\nUlm，5\nBonn，6\n":                       `the separator appears to be "，"`,
		"km,price\n81,734,5\n120,100,6\n95,500,7\n":        "the header has 2 columns, but the rows have 3 fields (do unquoted numbers",
		"km,price\n81,734,5\n":                             "the header has 2 columns, but the rows have 3 fields (do unquoted numbers",
		"width,kind\n5,1,a\n4,8,b\n6,3,a\n":                "the header has 2 columns, but the rows have 3 fields (do unquoted numbers",
		"text,kind\nSlow, dull,bad\nFine, good,good\n":     "the header has 2 columns, but the rows have 3 fields",
		"town^size\nUlm^5\nBonn^6\n":                       `the separator appears to be "^"`,
		"text,kind\n“Slow, dull”,bad\n“Fine, good”,good\n": "not with “ and ”",
	} {
		if _, err := Read(t.Context(), strings.NewReader(text), "", t.TempDir(), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestExcelForMacUsesMacRoman(t *testing.T) {
	_, got := read(t, "town,size\rK\x9aln,5\rBonn,6\r", Options{})
	if want := [][]string{{"town", "size"}, {"Köln", "5"}, {"Bonn", "6"}}; !cmp.Equal(want, got) {
		t.Error(cmp.Diff(want, got))
	}
}
