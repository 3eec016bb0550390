package dataset

import (
	"fmt"
	"strings"
	"testing"
)

// fortyRows repeats a format for 40 rows, with three numbers that come again in other orders.
func fortyRows(header, format string) string {
	var b strings.Builder
	b.WriteString(header)
	for i := range 40 {
		fmt.Fprintf(&b, format+"\n", i%7, i%3, i%5+2)
	}
	return b.String()
}

func TestATableWithoutAHeaderIsRecognized(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"names", fortyRows("p,q,r\n", "%d.5,kind %d,%d"), "header true, auto, target r"},
		{"no names", fortyRows("", "%d.5,kind %d,%d"), "header false, auto, target 3"},
		{"no names, numbers alone", fortyRows("", "%d.5,%d,%d"), "header false, auto, target 3"},
		{"no names, equal fields", fortyRows("0,2,2\n", "%d,%d,%d"), "header false, auto, target 3"},
		{"years are names", fortyRows("2019,2020,2021\n", "%d.5,%d,%d"), "header true, auto, target 2021"},
		{"a missing value", fortyRows("3.5,?,2\n", "%d.5,%d,%d"), "header false, auto, target 3"},
		{"no names, integers", fortyRows("", "%d,%d,%d") + "2,2,3\n1,2,3\n", "header false, auto, target 3"},
		{"a column that few rows have", fortyRows("p,q,r\n", "%d.5,kind %d,") + "1,kind 1,a\n2,kind 2,b\n", "header true, auto, target q"},
		{"numbers beside texts", fortyRows("p,q,r\n", "a text with many words about case %[1]d %[2]d %[3]d,%[2]d,%[1]d.5"), "header true, auto, target r"},
		{"spaces", fortyRows("", " %d.5  %d   %d"), "header false, blank, target 3"},
	} {
		path := tableFiles(t, map[string]string{"a.csv": c.text})("a.csv")
		g, err := GuessSpec(t.Context(), path, Hints{}, Env{CacheDir: t.TempDir()})
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		s, ok := g.Spec.(*CSV)
		if !ok {
			t.Errorf("%s: read as %s", c.name, g.Spec.Kind())
			continue
		}
		if _, _, err := g.Open(t.Context(), Env{CacheDir: t.TempDir()}); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if got := fmt.Sprintf("header %v, %s, target %s", s.Header, s.Delimiter, s.Target); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// The survey counts fields such as 2fm as numbers with a unit, without telling them apart.
func TestCategoriesThatLookLikeNumbersAreNotCounted(t *testing.T) {
	path := tableFiles(t, map[string]string{"a.csv": "kind,town,price\n" + strings.Repeat("1Fam,Ulm,1\n2fm,Bonn,2\nDuplex,Ulm,3\nTwnhs,Bonn,4\nrow,Ulm,5\n", 8)})("a.csv")
	g, err := GuessSpec(t.Context(), path, Hints{}, Env{CacheDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(g.Columns); !strings.Contains(got, "kind: categorical") || !strings.Contains(got, "town: 2 categories") {
		t.Error(got)
	}
}
