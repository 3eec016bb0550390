package dataset

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// TestATableMeansTheSameInEveryForm writes a table as people and programs save it. Each form gives the same samples, or is
// rejected with its cause.
func TestATableMeansTheSameInEveryForm(t *testing.T) {
	const plain = "town,size,garden,price\nUlm,80.5,yes,210500\nBonn,64.25,no,199000\nJena,120,yes,305250\nUlm,40.75,no,98000\nBonn,151.5,yes,420100\nJena,70,no,188300\n"
	replace := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(plain) }
	want := inputsOf(t, csvOf(t, plain, "price"), "number")
	if !strings.Contains(want, "[0 0 1 80.5 1]→[210500]") {
		t.Fatal(want)
	}
	for name, text := range map[string]string{
		"Excel, German":         "\ufeff" + replace(",", ";", ".", ",", "\n", "\r\n"),
		"thousands, German":     replace(",", ";", ".", ",", "210500", "210.500", "199000", "199.000", "305250", "305.250", "98000", "98.000", "420100", "420.100", "188300", "188.300"),
		"thousands, English":    replace("210500", `"210,500"`, "199000", `"199,000"`, "305250", `"305,250"`, "98000", `"98,000"`, "420100", `"420,100"`, "188300", `"188,300"`),
		"currency":              replace("210500", "$210500", "199000", "$199000", "305250", "$305250", "98000", "$98000", "420100", "$420100", "188300", "$188300"),
		"R":                     replace("town", `"town"`, "Ulm,80", `"1",Ulm,80`, "Bonn,6", `"2",Bonn,6`, "Jena,1", `"3",Jena,1`, "Ulm,4", `"4",Ulm,4`, "Bonn,1", `"5",Bonn,1`, "Jena,7", `"6",Jena,7`),
		"a bar":                 "| " + strings.TrimSuffix(replace(",", " | ", "\n", " |\n| "), "| "),
		"a title":               "Houses 2024\n\n" + plain,
		"a total":               plain + "Total,527,,1421150\n",
		"a total without names": plain + ",527,,1421150\n",
		"a total above":         replace("price\n", "price\nTotal,527,,1421150\n"),
		"subtotals":             replace("Ulm,40", "Total,264.75,,714750\nUlm,40") + "Total,262.25,,706400\nAll,527,,1421150\n",
		"units below the names": replace("price\n", "price\n,m²,,€\n"),
		"a count below":         plain + "(6 rows)\n",
		"a fence":               "```\n" + plain + "```\n",
		"empty rows":            plain + ",,,\n,,,\n",
	} {
		got := inputsOf(t, csvOf(t, text, "price"), "number")
		if !strings.HasPrefix(got, want) || strings.Count(got, "→") != strings.Count(want, "→") { // warnings follow
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
	}
	for name, c := range map[string]struct{ text, cause string }{
		"two units":        {replace("80.5", "80.5 m²", "64.25", "690 sqft"), "mixed units"},
		"some in thousand": {replace("210500", "210.5k"), "mixed units"},
		"two decimals":     {replace("80.5", `"80,5"`), "decimal: point or decimal: comma"},
		"two readings":     {replace(",", ";", "80.5", "80,500", "64.25", "64,250", "120", "120,000", "40.75", "40,750", "151.5", "151,500", "70;", "70,000;"), "is ambiguous"},
		"a footnote":       {replace("80.5", "80.5¹"), `"80.5¹" is not a number`},
		"a date":           {replace("80.5", "05. Aug"), `"05. Aug" is not a number`},
		"a range":          {replace("80.5", "80-90"), `"80-90" is not a number`},
		"merged cells":     {replace("Ulm,40", ",40", "Bonn,1", ",1", "Jena,7", ",7"), "if cells were merged"},
		"spaces":           {replace(",", "  "), "set delimiter to blank"},
		"joined":           {plain + "price,garden,size,town\n5,no,6,Ulm\n", "the header is repeated in a different order"},
		"no names":         {strings.TrimPrefix(plain, "town,size,garden,price\n"), "set header: false"},
		"short rows":       {replace(",yes", ""), "3 fields, want 4"},
	} {
		if got := inputsOf(t, csvOf(t, c.text, "price"), "number"); !strings.Contains(got, c.cause) {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.cause)
		}
	}
}

// TestATableOfTextsKeepsItsRows reads tables in which a text is easily taken for something else.
func TestATableOfTextsKeepsItsRows(t *testing.T) {
	const head = "text,label\n"
	rows := []string{"Total rubbish,bad\n", "A sum of good parts,good\n", "All in all fine,good\n", "12,bad\n", "(no comment),bad\n", "# one of the best,good\n"}
	for _, c := range []struct {
		text, want string
		n          int
	}{
		{head + strings.Join(rows, ""), "", 6},
		{head + strings.Join(rows, "") + "\u200bFine,\u200bgood\n", "", 7},
		{head + strings.Join(rows, "") + strings.Repeat("A text without a label\n", 8), "1 fields, want 2", 0},
		{head + strings.Join(rows, "") + "label,text\ngood,Fine\n", "the header is repeated in a different order", 0},
	} {
		spec := newTextCSV()
		spec.Path = tableFiles(t, map[string]string{"a.csv": c.text})("a.csv")
		d, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()})
		if err != nil {
			if c.want == "" || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%q: got %v, want %s", c.text, err, c.want)
			}
			continue
		}
		if d.Len() != c.n || d.Info().Classes != 2 {
			t.Errorf("%q: %d samples of %d classes, want %d of 2", c.text, d.Len(), d.Info().Classes, c.n)
		}
		if err := Close(d); err != nil {
			t.Error(err)
		}
	}
}

func TestCodesAndDatesOfOtherLanguages(t *testing.T) {
	const rows = "zip,day,y\n01067,2024年1月31日,a\n10115,2023年12月1日,b\n01067,2024年2月3日,a\n"
	spec := csvOf(t, rows, "y")
	spec.Dates = "days"
	got := inputsOf(t, spec, "class")
	for _, want := range []string{"[1067 19753]→[0]; [10115 19692]→[1]; [1067 19756]→[0]", "if they are categorical codes, set names: [zip]"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

func TestATextFileMayHoldATableOfTexts(t *testing.T) {
	files := tableFiles(t, map[string]string{
		"bar":   "text|label\nSlow, dull|bad\nFine, good|good\n",
		"drawn": "text        label\nSlow, dull  bad\nFine        good\nGood, fun   good\n",
		"prose": "A text that needs no label.\nSlow, dull.\n",
	})
	for name, want := range map[string]bool{"bar": true, "drawn": true, "prose": false} {
		if got := newTextCSV().IsIn(t.Context(), files(name), numerics.Newest); got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
		if newTextCSV().IsIn(t.Context(), files(name), numerics.Released) {
			t.Errorf("%s: the first release reads it as a text", name)
		}
	}
}
