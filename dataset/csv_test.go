package dataset

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// csvOf returns the spec of a table that is read in its order, without normalization.
func csvOf(t testing.TB, table, target string) *CSV {
	t.Helper()
	spec := newCSV()
	spec.Path, spec.Target = tableFiles(t, map[string]string{"a.csv": table})("a.csv"), target
	spec.Normalize, spec.NormalizeTarget, spec.KeepOrder = "none", "none", true
	return spec
}

// inputsOf lists the samples of a table and how its columns are read, or its error.
func inputsOf(t testing.TB, spec *CSV, target string) string {
	t.Helper()
	d, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir(), Target: target})
	if err != nil {
		return err.Error()
	}
	defer Close(d)
	var all []string
	for _, c := range d.Info().Preprocess.Table.Columns {
		all = append(all, c.Name+strings.Join(c.Names, "|"))
	}
	for _, s := range readAll(t, d) {
		all = append(all, fmt.Sprintf("%v→%v", s.X, s.Y))
	}
	for _, n := range Notes(d) {
		if n.Warning {
			all = append(all, n.Text)
		}
	}
	return strings.Join(all, "; ")
}

func TestTheLossSaysWhatTheTargetIs(t *testing.T) {
	const flats = "m2,price,town\n40,160.5,Ulm\n55,220.5,Bonn\n80,310,Ulm\n"
	for _, c := range []struct{ target, loss, want string }{
		{"price", "number", "m2; townBonn|Ulm; [40 0 1]→[160.5]; [55 1 0]→[220.5]; [80 0 1]→[310]"},
		{"price", "", "m2; townBonn|Ulm; [40 0 1]→[160.5]; [55 1 0]→[220.5]; [80 0 1]→[310]"},
		{"price", "class", `column price has continuous values such as "160.5" in line 2, but the loss is a classification loss (for regression, use mean_squared_error)`},
		{"m2", "number", "price; townBonn|Ulm; [160.5 0 1]→[40]; [220.5 1 0]→[55]; [310 0 1]→[80]"},
		{"m2", "class", "price; townBonn|Ulm; [160.5 0 1]→[0]; [220.5 1 0]→[1]; [310 0 1]→[2]"},
		{"Town ", "class", "m2; price; [40 160.5]→[1]; [55 220.5]→[0]; [80 310]→[1]"},
	} {
		if got := inputsOf(t, csvOf(t, flats, c.target), c.loss); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s for a loss of %q:\n got %s\nwant %s", c.target, c.loss, got, c.want)
		}
	}
	got := inputsOf(t, csvOf(t, "x,kind\n1,a\n2,b\n3,c\n4,a\n", "kind"), "number")
	if want := `column kind has 3 categories, such as "a" in line 2, but the loss is a regression loss`; !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Eight rows, of which one has something else than a plain number.
func TestANumericColumnStaysNumeric(t *testing.T) {
	for field, want := range map[string]string{
		"82":        "[82]",
		`"1,234.5"`: "[1234.5]",
		"82 kW":     "[82]",
		"5 000":     "[5000]",
		"\u22125":   "[-5]",
		"?":         "a.csv:4: column power: the value is missing",
		"n/a":       "a.csv:4: column power: the value is missing",
		"#DIV/0!":   "a.csv:4: column power: the value is missing",
		"":          "a.csv:4: column power: the value is missing",
		"broken":    `a.csv:4: column power: "broken" is not a number`,
		`"1,234"`:   `column power: "1,234" in line 4 is ambiguous`,
	} {
		spec := csvOf(t, "power,class\n61,a\n74,b\n"+field+",a\n90,b\n88,a\n102,b\n69,a\n95,b\n", "class")
		if got := inputsOf(t, spec, "class"); !strings.Contains(got, want) || strings.Contains(got, "power6") {
			t.Errorf("%q: got %s, want %s", field, got, want)
		}
	}
}

func TestDecimalSignsAreThoseOfTheColumnOrTheFile(t *testing.T) {
	for _, c := range []struct{ a, b, decimal, want string }{
		{"1,5", "2,25", "auto", "[1.5 2.25]"},
		{"1.5", "1,234", "auto", "[1.5 1234]"},
		{"1,5", "1.234", "auto", "[1.5 1234]"},
		{"1.500", "2.250", "auto", "[1.5 2.25]"},
		{"1,500", "7", "comma", "[1.5 7]"},
		{"1,500", "7", "point", "[1500 7]"},
		{"1,500", "7", "auto", "is ambiguous"},
	} {
		spec := csvOf(t, fmt.Sprintf("a,b,y\n%q,%q,u\n%q,%q,v\n", c.a, c.b, c.a+"1", c.b), "y")
		spec.Decimal, spec.Numeric = c.decimal, []string{"a", "b"}
		if strings.HasSuffix(c.a, "00") {
			spec.Path = tableFiles(t, map[string]string{"a.csv": fmt.Sprintf("a,b,y\n%q,%q,u\n%q,%q,v\n", c.a, c.b, c.a, c.b)})("a.csv")
		}
		if got := inputsOf(t, spec, "class"); !strings.Contains(got, c.want) {
			t.Errorf("%s and %s, decimal: %s: got %s, want %s", c.a, c.b, c.decimal, got, c.want)
		}
	}
}

func TestMissingValues(t *testing.T) {
	const table = "age,town,y\n1,Ulm,a\n2,NA,b\nNA,Bonn,a\n9,Ulm,b\n"
	for missing, want := range map[string]string{
		"mean":   "age; town|Bonn|Ulm; [1 0 0 1]→[0]; [2 1 0 0]→[1]; [4 0 1 0]→[0]; [9 0 0 1]→[1]",
		"median": "age; town|Bonn|Ulm; [1 0 0 1]→[0]; [2 1 0 0]→[1]; [2 0 1 0]→[0]; [9 0 0 1]→[1]",
		"error":  `a.csv:4: column age: the value is missing`,
	} {
		spec := csvOf(t, table, "y")
		spec.Missing = missing
		if got := inputsOf(t, spec, "class"); !strings.Contains(got, want) {
			t.Errorf("missing: %s: got %s, want %s", missing, got, want)
		}
	}
	spec := csvOf(t, table, "y")
	spec.Missing = "drop"
	d, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Target: "class"})
	if diff := cmp.Diff([]float32{9}, read(t, d, 1).X[:1]); diff != "" || d.Len() != 2 || len(Skipped(d)) != 2 {
		t.Errorf("missing: drop leaves %d rows, %q, %s", d.Len(), Skipped(d), diff)
	}
}

func TestRowsWithoutAClass(t *testing.T) {
	for missing, want := range map[string]string{
		"drop":  "x; [1]→[1]; [2]→[2]; [5]→[0]",
		"error": "a.csv:5: column y: the value is missing",
	} {
		spec := csvOf(t, "x,y\n1,a\n2,b\n3,?\n4,\n5,None\n", "y")
		spec.Missing = missing
		if got := inputsOf(t, spec, "class"); !strings.Contains(got, want) {
			t.Errorf("missing: %s gives %s, want %s", missing, got, want)
		}
	}
	spec := csvOf(t, "x,y\n1,a\n2,b\n3,?\n", "y")
	if got := inputsOf(t, spec, "class"); !strings.HasSuffix(got, `"?" in line 4 is treated as a class; if it marks a missing label, set missing: drop to skip these rows`) {
		t.Errorf("a mark as a class gives %s", got)
	}
}

func TestEachSpellingInACategoricalColumnIsAFeature(t *testing.T) {
	spec := csvOf(t, "on,x,y\nTrue,1,a\n1,2,b\nFalse,4,a\ntrue,5,b\n", "y")
	spec.Names = []string{"on"}
	got := inputsOf(t, spec, "class")
	if want := "[0 0 1 1]→[0]; [1 0 0 2]→[1]; [0 1 0 4]→[0]; [0 0 1 5]→[1]"; !strings.Contains(got, want) || strings.Contains(got, "not seen in training") {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestDatesBecomeNumbersIfWanted(t *testing.T) {
	const table = "sold,x,y\n31.12.2023,1,a\n1.1.2024,2,b\nNA,3,a\n2.1.2024,5,b\n"
	const slashes = "sold,x,y\n1/2/2024,1,a\n2/2/2024,2,b\n3/2/2024,5,b\n"
	for _, c := range []struct{ table, dates, order, want string }{
		{table, "ignore", "auto", `x; [1]→[0]; [2]→[1]; [3]→[0]; [5]→[1]; column sold is not used as a feature: it contains dates, such as "31.12.2023" in line 2`},
		{table, "days", "auto", "sold; sold; x; [19722 0 1]→[0]; [19723 0 2]→[1]; [19723 1 3]→[0]; [19724 0 5]→[1]"},
		{table, "parts", "auto", "sold; sold; sold; sold; sold; x; [2023 12 31 7 0 1]→[0]; [2024 1 1 1 0 2]→[1]"},
		{slashes, "days", "auto", `column sold: the date "1/2/2024" in line 2 is ambiguous`},
		{slashes, "days", "day", "[19754 1]→[0]; [19755 2]→[1]"},
		{slashes, "days", "month", "[19724 1]→[0]; [19755 2]→[1]"},
		{slashes + "13/2/2024,7,a\n", "days", "auto", "[19754 1]→[0]; [19755 2]→[1]"},
	} {
		spec := csvOf(t, c.table, "y")
		spec.Dates, spec.DateOrder, spec.Missing, spec.Indicator = c.dates, c.order, "mean", true
		if got := inputsOf(t, spec, "class"); !strings.Contains(got, c.want) {
			t.Errorf("dates: %s, %s:\n got %s\nwant %s", c.dates, c.order, got, c.want)
		}
	}
}

func TestUninformativeColumnsAreDropped(t *testing.T) {
	table := ",id,always,blank,name,x,Kd-Nr.,y\n"
	for i := range 30 {
		table += fmt.Sprintf("%d,%d,7,,person %c,%d,%d,%c\n", i, 100+3*i, 'A'+i, i%5, 7000+11*i, 'a'+i%2)
	}
	spec := csvOf(t, table, "y")
	got := inputsOf(t, spec, "class")
	for _, want := range []string{"x; [0]→[0]", "column (unnamed) is not used as a feature: it is a row ID", "column id is not used as a feature: it is a row ID",
		"column always is not used as a feature: it is always 7", "column blank is not used as a feature: it is empty", "column name is not used as a feature: it contains free text"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if strings.Contains(got, "column x counts") {
		t.Errorf("a column with equal numbers counts the rows: %s", got)
	}
	got = inputsOf(t, csvOf(t, "day,x,y\n1,7,a\n3,7.5,b\n2,9,a\n", "y"), "class")
	if want := "column day looks like a row index; if it is one, add it to ignore"; !strings.HasPrefix(got, "day; x; [1 7]→[0]") || !strings.HasSuffix(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
	spec.Names = []string{"id"}
	if got := inputsOf(t, spec, "class"); !strings.HasPrefix(got, "id100|103|") {
		t.Errorf("names: [id] gives %s", got)
	}
}

func TestAColumnOfManyRareCategoriesGetsAWarning(t *testing.T) {
	table := "surname,town,x,y\n"
	for i := range 180 {
		table += fmt.Sprintf("S%c%c,T%d,%d,%c\n", 'a'+i%10, 'a'+i%60/10, i%4, i%5, 'a'+i%2)
	}
	got := inputsOf(t, csvOf(t, table, "y"), "class")
	if want := "column surname: 60 categories in 180 rows are one-hot encoded"; !strings.Contains(got, want) || strings.Contains(got, "column town") {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Samples are encoded in the order of the file, as many together as fit into memory.
func TestSamplesDontDependOnTheMemory(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 5))
	table := "a,b,town,y\n"
	for i := range 3000 {
		a := fmt.Sprintf("%.3f", 20*rng.Float64())
		if i%50 == 7 {
			a = "broken"
		}
		table += fmt.Sprintf("%s,%d,%s,%d\n", a, rng.IntN(100), []string{"Ulm", "Bonn", "Köln"}[rng.IntN(3)], rng.IntN(3))
	}
	spec := csvOf(t, table, "y")
	spec.KeepOrder, spec.OnBroken, spec.TestSplit = false, "skip", 0.3
	var want [2][32]byte
	for _, together := range []int{0, 100, 5000, 1 << 20} {
		train, test := opened(t, spec, Env{CacheDir: t.TempDir(), Target: "class", bufferBytes: together})
		if got := [2][32]byte{train.Fingerprint(), test.Fingerprint()}; together == 0 {
			want = got
		} else if got != want {
			t.Errorf("with %d bytes of samples in memory, the fingerprints are %x, want %x", together, got, want)
		}
		if n := train.Len() + test.Len(); n != 2940 || len(Skipped(train)) != 60 {
			t.Errorf("%d samples and %d skipped rows, want 2940 and 60", n, len(Skipped(train)))
		}
	}
}

// The fingerprints are those that the first release prints for this table (dlnode data show).
func TestVersionTwoReadsTablesAsTheFirstRelease(t *testing.T) {
	path := tableFiles(t, map[string]string{"a.csv": "m2,town,price,rooms\n40,Ulm,160,2\n55, Bonn ,220,?\n80,Ulm,310,\"1,5\"\n110,NA,450,4\n60,,5,1\n"})("a.csv")
	classes, numbers, texts := newCSV(), newCSV(), newTextCSV()
	classes.Path, classes.Target, classes.OnBroken = path, "price", "skip"
	numbers.Path, numbers.Target, numbers.Ignore = path, "price", []string{"rooms", "town"}
	numbers.TargetType, numbers.Shuffle, numbers.TestSplit = "number", 3, 0.25
	texts.Path, texts.Text, texts.Label, texts.OnBroken = path, "town", "price", "skip"
	for _, c := range []struct {
		spec        Spec
		train, test string
	}{{classes, "e912c89d2146cce8", ""}, {numbers, "3f7b9fa0684b7bf8", "3480727c3c966120"}, {texts, "ae71bbc6ebfe2a82", ""}} {
		train, test := opened(t, c.spec, Env{CacheDir: t.TempDir(), Numerics: numerics.Released, Target: "number"})
		print := train.Fingerprint()
		if got := fmt.Sprintf("%x", print[:8]); got != c.train {
			t.Errorf("%s: training samples %s, want %s", c.spec.Kind(), got, c.train)
		}
		if c.test == "" {
			continue
		}
		print = test.Fingerprint()
		if got := fmt.Sprintf("%x", print[:8]); got != c.test {
			t.Errorf("%s: test samples %s, want %s", c.spec.Kind(), got, c.test)
		}
	}
}

// Whole prices are not taken for classes, while numbers that were counted may be.
func TestManyDifferentNumbersAreNotClasses(t *testing.T) {
	for _, c := range []struct {
		factor int
		want   string
	}{{1, "40 distinct numeric values are treated as classes"}, {1000, "column y has 40 distinct numeric values, but the loss is a classification loss (for regression, use mean_squared_error;"}} {
		text := "x,y\n"
		for i := range 60 {
			text += fmt.Sprintf("%d,%d\n", i*i%97, i%40*c.factor)
		}
		if got := inputsOf(t, csvOf(t, text, "y"), "class"); !strings.Contains(got, c.want) {
			t.Errorf("got %s\nwant %s", got, c.want)
		}
	}
}

// The labels of a part are read in blocks, and those of a large part are counted by the rest.
func TestClassesOfPartsAreCounted(t *testing.T) {
	text := []byte("x,y\n")
	for i := range 900 {
		text = fmt.Appendf(text, "%d,%c\n", i*i%97, 'a'+i%7%3)
	}
	path := filepath.Join(t.TempDir(), "a.csv")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	spec := newCSV()
	spec.Path, spec.Target = path, "y"
	all, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	for _, part := range [][2]int{{0, 900}, {0, 1}, {100, 300}, {5, 890}, {899, 900}} {
		d := Slice(all, part[0], part[1])
		want := make([]int, 3)
		x, y := make([]float32, 1), make([]float32, 1)
		for i := range d.Len() {
			if _, err := d.Read(i, x, y); err != nil {
				t.Fatal(err)
			}
			want[int(y[0])]++
		}
		for _, d := range []Dataset{d, OneHot(d)} {
			if got, err := ClassCounts(d); err != nil || !slices.Equal(got, want) {
				t.Errorf("samples %v: %v, %v; want %v", part, got, err, want)
			}
		}
	}
}

// The error used to be that single rows have a class that the training rows lack.
func TestPricesAndFreeTextsAreNotClasses(t *testing.T) {
	b := []byte("size,price,name\n")
	for i := range 400 {
		b = fmt.Appendf(b, "%d,%d.25,flat %d at the end of street %d\n", i%7, i%100, i, i*i)
	}
	for target, want := range map[string]string{
		"price": `column price has continuous values such as "0.25" in line 2, but the loss is a classification loss`,
		"name":  `column name has 400 distinct values in 400 rows, such as "flat 0 at the end of street 0" in line 2, which is free text rather than class labels`,
	} {
		spec := newCSV()
		spec.Path, spec.Target = tableFiles(t, map[string]string{"a.csv": string(b)})("a.csv"), target
		if _, _, err := spec.open(t.Context(), Env{CacheDir: t.TempDir(), Target: "class"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", target, err, want)
		}
	}
}
