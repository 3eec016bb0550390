package dataset

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// openTable opens a spec with an empty cache, and closes it when the test ends.
func openTable(t *testing.T, spec Spec, env Env) (train, test Dataset) {
	t.Helper()
	env.CacheDir = t.TempDir()
	train, test, err := Open(t.Context(), spec, env)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { Close(train, test) })
	return train, test
}

func wantOpenError(t *testing.T, spec Spec, env Env, parts ...string) {
	t.Helper()
	env.CacheDir = t.TempDir()
	_, _, err := Open(t.Context(), spec, env)
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want an error with %q", err, part)
		}
	}
}

// wantSamples compares the samples of d, each as x→y, and its warnings.
func wantSamples(t *testing.T, d Dataset, want ...string) {
	t.Helper()
	got := mapped(readAll(t, d), func(s sample) string { return fmt.Sprintf("%v→%v", s.X, s.Y) })
	for _, n := range Notes(d) {
		if n.Warning {
			got = append(got, n.Text)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func textsOf(t *testing.T, table string) *TextCSV {
	spec := newTextCSV()
	spec.Path, spec.KeepOrder = tableFiles(t, map[string]string{"a.csv": table})("a.csv"), true
	return spec
}

// homesModel returns the preprocessing of a table whose areas have the mean 50 and the standard deviation 10.
func homesModel(t *testing.T, target, loss string) *Preprocessing {
	spec := csvOf(t, "area,town,price,kind\n40,Ulm,100,flat\n60,Bonn,300,house\n40,Bonn,100,flat\n60,Ulm,300,house\n", target)
	spec.Numeric, spec.Categorical, spec.Normalize, spec.NormalizeTarget = []string{"area"}, []string{"town"}, "standard", "standard"
	d, _ := openTable(t, spec, Env{Target: loss})
	return stored(t, d)
}

func TestGivenPreprocessingEncodesAnotherTable(t *testing.T) {
	m := homesModel(t, "price", "number")
	d, _ := openTable(t, csvOf(t, "Town;price;floor;area\nulm;400;1;55,5\nJena;200;2;900\n", "price"), Env{Target: "number", Fitted: m})
	wantSamples(t, d, "[0.55 0 1]→[2]", "[85 0 0]→[0]",
		"column floor is not used as a feature: the weights were trained without it",
		`column area: "900" is far outside the range of the training rows, 40 to 60 (line 3; such rows: 1)`,
		`column town: categories not seen in training (1, such as "Jena" in line 3) are encoded as all zeros; `+
			"to learn them, use weights: {from: RUN, refit: true, skip_mismatch: true}, which initializes the first layer randomly")
	if diff := m.Differences("given", "stored", stored(t, d)); diff != nil {
		t.Error(diff)
	}
	wantOpenError(t, csvOf(t, "town,price\nUlm,1\nBonn,2\n", "price"), Env{Fitted: m}, "missing from the table: area", "train from scratch")
	wantOpenError(t, csvOf(t, "town,area\nUlm,1\nBonn,2\n", "area"), Env{Fitted: m}, "the target column area is an input of the trained model")
}

func TestClassesAreGivenOrFittedForANewHead(t *testing.T) {
	m := homesModel(t, "kind", "class")
	d, _ := openTable(t, csvOf(t, "area,town,kind\n50,Ulm,House\n", "kind"), Env{Target: "class", Fitted: m})
	wantSamples(t, d, "[0 0 1]→[1]")

	other := csvOf(t, "area,town,kind\n50,Ulm,house\n70,Ulm,villa\n", "kind")
	wantOpenError(t, other, Env{Target: "class", Fitted: m}, `a.csv:3: column kind: unknown class "villa"`, "replace the last layer")
	m.ClassNames = nil
	d, _ = openTable(t, other, Env{Target: "class", Fitted: m})
	wantSamples(t, d, "[0 0 1]→[0]", "[2 0 1]→[1]")
}

func TestGivenTargetsKeepTheOrderOfTheOutputs(t *testing.T) {
	spec := csvOf(t, "x,a,b\n1,10,20\n2,11,21\n", "")
	spec.Targets, spec.Numeric = []string{"a", "b"}, []string{"x"}
	d, _ := openTable(t, spec, Env{Target: "number"})
	env := Env{Target: "number", Fitted: stored(t, d)}
	spec.Targets = []string{"b", "a"}
	d, _ = openTable(t, spec, env)
	wantSamples(t, d, "[1]→[10 20]", "[2]→[11 21]")
	if got := d.Info().Preprocess.TargetNames(); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("the targets are %q", got)
	}
	spec.Targets = []string{"b"}
	wantOpenError(t, spec, env, "the model predicts 2 targets (a, b), but the job has 1 (b)")
}

// A resumed run opens its data with its own preprocessing.
func TestItsOwnPreprocessingGivesATableTheSameSamples(t *testing.T) {
	table := "id;day;size;town;note;w;tags\n"
	for i := range 40 {
		table += fmt.Sprintf("%d;2024-01-%02d;%s;%s;word%d and more;%d;%s\n", i, 1+i/2, []string{"1,5", "", "2,25"}[i%3], []string{"Ulm", "", "ulm", "Bonn"}[i%4], i%5, i%3, []string{"a|b", "b"}[i%2])
	}
	spec := csvOf(t, table, "tags")
	spec.RowRoles = RowRoles{SplitByTime: "day", SampleWeight: "w", MultiLabel: "|"}
	spec.Texts, spec.Dates, spec.Missing, spec.Indicator, spec.Normalize, spec.TestSplit = []string{"note"}, "parts", "median", true, "standard", 0.2
	train, test := openTable(t, spec, Env{Target: "class"})
	again, testAgain := openTable(t, spec, Env{Target: "class", Fitted: stored(t, train)})
	if diff := stored(t, train).Differences("fitted", "given", stored(t, again)); diff != nil || train.Fingerprint() != again.Fingerprint() || test.Fingerprint() != testAgain.Fingerprint() {
		t.Errorf("the samples or the preprocessing differ: %v", diff)
	}
}

func TestTheRowEncoderWarnsOfWhatTrainingDidNotSee(t *testing.T) {
	spec := csvOf(t, "n,day,town,note,y\n1000,2024-01-13,Ulm,a b,0\n2000,2024-02-14,Bonn,b,1\n9000,2024-03-15,Ulm,a,0\n", "y")
	spec.Texts, spec.Dates = []string{"note"}, "parts"
	d, _ := openTable(t, spec, Env{Target: "class"})
	m, header := stored(t, d), []string{"n", "day", "town", "note"}
	encode, err := m.RowEncoder(header, "")
	if err != nil {
		t.Fatal(err)
	}
	x := make([]float32, m.InputLen())
	warnings := func(encode RowEncoder, row string) (all []string) {
		if err := encode(strings.Split(row, "|"), x, func(w Warning) { all = append(all, w.String()) }); err != nil {
			t.Fatal(err)
		}
		return all
	}
	for row, want := range map[string][]string{
		"17000|2024-05-06|ulm|":      nil,
		"17001|2024-05-06|Ulm|a":     {`column n: "17001" is far outside the range of the training rows, 1000 to 9000`},
		"1.500|2024-05-06|Ulm|a":     {`column n: "1.500" is read as 1.5, but the separator may mark decimals or thousands`},
		"1000|5/6/2024|Ulm|a":        {`column day: the date "5/6/2024" is ambiguous and is read with the day first (write dates as 2024-01-31)`},
		"1000|2024-05-06|Jena|a b a": {"column note: the text is truncated to 2 tokens (maxlen)", `column town: the category "Jena" was not seen in training and is encoded as all zeros`},
		"1000|2024-05-06|Ulm|c":      {"column note: all words are out of vocabulary"},
	} {
		if got := warnings(encode, row); !slices.Equal(got, want) {
			t.Errorf("%s:\n got %q\nwant %q", row, got, want)
		}
	}

	if err := encode([]string{"", "2024-05-06", "Ulm", "a"}, x, nil); !errors.Is(err, column.ErrMissing) {
		t.Errorf("a missing number gives %v", err)
	}
	if m, err = m.Imputing(); err == nil {
		encode, err = m.RowEncoder(header, "")
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, want := warnings(encode, "|||a"), []float32{0, 1, 2000, 2, 14, 5, 0, 0}; len(got) != 3 || !slices.Equal(x, want) {
		t.Errorf("got %v with the warnings %q, want %v with three", x, got, want)
	}
}

func TestNumerics3StoresNoRangesAndHasNoRoles(t *testing.T) {
	spec, env := csvOf(t, "x,w,y\n1,1,a\n2,3,b\n", "y"), Env{Numerics: numerics.Second}
	d, _ := openTable(t, spec, env)
	if _, err := stored(t, d).Imputing(); err == nil || strings.Contains(string(stored(t, d).Encode()), "seen") {
		t.Errorf("Imputing returns %v for %s", err, stored(t, d).Encode())
	}
	spec.SampleWeight = "w"
	wantOpenError(t, spec, env, "not supported by runs with numerics: 3")
}

func TestTextColumnsShareAVocabulary(t *testing.T) {
	spec := csvOf(t, "n,first text,second,y\n7,b a a,c,no\n9,A,,yes\n", "y")
	spec.Texts = []string{"first text", "second"}
	d, _ := openTable(t, spec, Env{})
	if got, want := fmt.Sprint(d.Info().Inputs), "[{first_text [3]} {second [3]} {table [1]}]"; got != want {
		t.Errorf("the inputs are %s, want %s", got, want)
	}
	first := read(t, d, 0)
	if got, want := fmt.Sprint(first.X, stored(t, d).Preprocess.Table.Cells(first.X)), "[2 1 1 0 0 3 7] [{first text b a a} {second c} {n 7}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	options := text.Default()
	options.NumWords, options.MaxLen, options.Padding = 2, 2, "post"
	spec.TextOptions = &options
	if d, _ = openTable(t, spec, Env{}); !slices.Equal(read(t, d, 1).X, []float32{1, 0, 0, 0, 9}) {
		t.Errorf("with options, x is %v", read(t, d, 1).X)
	}
}

func TestTheLossSaysWhatTheLabelOfATextIs(t *testing.T) {
	spec := textsOf(t, "text,label\ngood good,5\nbad bad,1\n")
	d, _ := openTable(t, spec, Env{Target: "class"})
	wantSamples(t, d, "[1 1]→[1]", "[2 2]→[0]")
	d, _ = openTable(t, spec, Env{Target: "number", Numerics: numerics.Second})
	wantSamples(t, d, "[1 1]→[1]", "[2 2]→[0]")
	d, _ = openTable(t, spec, Env{Target: "number"})
	wantSamples(t, d, "[1 1]→[1]", "[2 2]→[-1]")
	y := []float32{1}
	if stored(t, d).Restore(y); y[0] != 5 {
		t.Errorf("the output 1 stands for %v stars, want 5", y[0])
	}

	more := textsOf(t, "label,text\n4,bad good bad\n")
	other, _ := openTable(t, &Other{Spec: more, Part: "test", Like: d.Info()}, Env{Target: "number"})
	wantSamples(t, other, "[1 2]→[0.5]", "column text: the text is truncated to 2 tokens (maxlen) (line 2; such rows: 1)")
	if fork, _ := openTable(t, more, Env{Target: "number", Fitted: stored(t, d)}); fork.Fingerprint() != other.Fingerprint() {
		t.Error("a fork and an evaluation read the table differently")
	}
}

func TestAMultiLabelTargetIsMultiHot(t *testing.T) {
	spec := csvOf(t, "x,tags\n5,speed; billing\n7,\n9,\"[\"\"login\"\",\"\"speed\"\"]\"\n", "tags")
	spec.MultiLabel, spec.Delimiter = ";", "comma"
	d, _ := openTable(t, spec, Env{Target: "class"})
	wantSamples(t, d, "[5]→[1 0 1]", "[7]→[0 0 0]", "[9]→[0 1 1]")
	if got := stored(t, d).Preprocess.TargetNames(); !slices.Equal(got, []string{"billing", "login", "speed"}) || d.Info().Classes != 0 {
		t.Errorf("the labels are %q, with %d classes", got, d.Info().Classes)
	}
	other, _ := openTable(t, &Other{Spec: csvOf(t, "x,tags\n6,Login\n", "tags"), Part: "test", Like: d.Info()}, Env{})
	wantSamples(t, other, "[6]→[0 1 0]")

	spec = csvOf(t, "x,tags\n5,['a']\n7,['b']\n", "tags")
	spec.MultiLabel = ";"
	wantOpenError(t, spec, Env{}, "a.csv:2", "is a Python list")
}

func TestSampleWeightsComeFromAColumn(t *testing.T) {
	spec := csvOf(t, "x,w,y\n5,2,a\n100,-1,a\n7,0.5,b\n8,,b\n9,0,a\n", "y")
	spec.SampleWeight, spec.TestSplit, spec.Normalize = "w", 0.2, "minmax"
	wantOpenError(t, spec, Env{}, `a.csv:3: column w: "-1" is not a sample weight`, "a.csv:5")
	spec.OnBroken = "skip"
	train, test := openTable(t, spec, Env{})
	wantSamples(t, train, "[0]→[0]", "[1]→[1]")
	if got := fmt.Sprint(weightsOf(train), weightsOf(test)); got != "[2 0.5] [0]" {
		t.Errorf("the weights are %s", got)
	}
}

// splits returns the first target of the samples in the training, validation and test sets, with a fifth of train for validation.
func splits(t *testing.T, train, test Dataset) (parts [3][]float32) {
	cut := SplitPoint(train, train.Len()*4/5)
	for k, d := range []Dataset{Slice(train, 0, cut), Slice(train, cut, train.Len()), test} {
		parts[k] = mapped(readAll(t, d), func(s sample) float32 { return s.Y[0] })
	}
	return parts
}

func TestASplitByTimeHoldsOutTheLatestRows(t *testing.T) {
	table := "day,x,y\n"
	for i, day := range []int{20, 3, 14, 9, 20, 1, 9, 2, 20, 5, 9} {
		table += fmt.Sprintf("1/%d/2024,%d.5,%d\n", day, i, day)
	}
	spec := csvOf(t, table, "y")
	spec.SplitByTime, spec.TestSplit, spec.KeepOrder = "day", 0.2, false
	train, test := openTable(t, spec, Env{Target: "number"})
	if got, want := fmt.Sprint(splits(t, train, test)), "[[1 2 3 5 9 9 9] [14] [20 20 20]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for table, want := range map[string]string{
		"day,x,y\na,1,1\nb,2,2\n":                  "column day has neither dates nor numbers",
		"day,x,y\n1/2/2024,1,1\n1/3/2024,2,2\n":    "is ambiguous (set date_order",
		"day,x,y\n2020,1,1\n,2,2\n2021,3,3\n":      "a.csv:3: split column day: the value is missing",
		"day,x,y\n" + strings.Repeat("7,1,1\n", 5): "has the same value in every row",
	} {
		spec.Path = csvOf(t, table, "y").Path
		wantOpenError(t, spec, Env{Target: "number"}, want)
	}
}

func TestValidationFilesAreNotSortedByTime(t *testing.T) {
	spec := csvOf(t, "", "y")
	spec.Path = tableFiles(t, map[string]string{"train.csv": "t,y\n7,7\n3,3\n5,5\n9,9\n", "validation.csv": "t,y\n4,4\n"})("")
	spec.SplitByTime, spec.TestSplit = "t", 0.25
	train, test := openTable(t, spec, Env{Target: "number"})
	wantSamples(t, train, "[3]→[3]", "[5]→[5]", "[7]→[7]", "[4]→[4]", "column t: 1 of 1 validation and test rows are earlier than the last row of the training files, "+
		`such as "4" in validation.csv:2, so their metrics may be overly optimistic (put all rows in one table, and set test_split)`)
	wantSamples(t, test, "[9]→[9]")
	if HeldOut(train) != 1 {
		t.Errorf("%d validation samples, want 1", HeldOut(train))
	}
	other, _ := openTable(t, &Other{Spec: spec, Part: "validation", Like: train.Info()}, Env{})
	if wantSamples(t, other, "[4]→[4]"); HeldOut(other) != 0 {
		t.Error("an evaluation holds out samples")
	}
}

func TestAGroupStaysOnOneSideOfEverySplit(t *testing.T) {
	table := "patient,x,y\n"
	for i := range 120 {
		table += fmt.Sprintf("P%d,%s,%[1]d\n", i%17, []string{"0.5", "1.5", "2.5", "3.5", "4.5", ""}[i%6])
	}
	spec := csvOf(t, table, "y")
	spec.SplitByGroup, spec.TestSplit, spec.KeepOrder, spec.Missing = "patient", 0.2, false, "drop"
	env := Env{Target: "number", CacheDir: t.TempDir()}
	train, test := openTable(t, spec, env)
	parts, side := splits(t, train, test), map[float32]int{}
	for k, patients := range parts {
		for _, p := range patients {
			if other, seen := side[p]; seen && other != k {
				t.Errorf("patient %v is in the splits %d and %d", p, other, k)
			}
			side[p] = k
		}
	}
	if sides := slices.Sorted(maps.Values(side)); !slices.Equal(sides[11:], []int{1, 1, 1, 2, 2, 2}) || train.Info().InputLen() != 1 {
		t.Errorf("the patients are in the splits %v, and x has %d values", sides, train.Info().InputLen())
	}

	dir := filepath.Join(t.TempDir(), "packed")
	shared, err := NewShare(t.Context(), spec, train, test)
	if err = errors.Join(err, Pack(t.Context(), spec, env, dir)); err != nil {
		t.Fatal(err)
	}
	for name, env := range map[string]Env{"packed data": {Packed: dir}, "peers": {Peers: shared, KeepDir: t.TempDir(), KeepBytes: 1 << 26}} {
		if train, test := openTable(t, spec, env); fmt.Sprint(splits(t, train, test)) != fmt.Sprint(parts) {
			t.Errorf("the splits from %s differ", name)
		}
	}
}

func TestGroupsThatATestFileSharesAreReported(t *testing.T) {
	at := tableFiles(t, map[string]string{"a.csv": "patient,x,y\nAnn,5,1\nBob,7,2\n", "b.csv": "patient,x,y\nCy,5,1\nbob,6,2\nAnn,99,3\n"})
	spec := csvOf(t, "", "y")
	spec.Path, spec.Test, spec.SplitByGroup = at("a.csv"), at("b.csv"), "patient"
	train, _ := openTable(t, spec, Env{Target: "number"})
	wantSamples(t, train, "[5]→[1]", "[7]→[2]", "column patient: 2 of 3 validation and test rows belong to a group of the training files, "+
		`such as "bob" in b.csv:3, so their metrics may be overly optimistic (put all rows in one table, and set test_split)`,
		`column x: "99" is far outside the range of the training rows, 5 to 7 (b.csv:4; such rows: 1)`)
}

func TestATableMayBringItsValidationSet(t *testing.T) {
	if !MayHoldOut(newCSV()) || !MayHoldOut(newTextCSV()) {
		t.Error("a job cannot monitor the validation files of a table")
	}
}

func TestImputingInAColumnThatWasCompleteIsAWarning(t *testing.T) {
	spec := csvOf(t, "a,b,y\n5,,0\n7,4,1\n9,6,0\n", "y")
	spec.Missing = "mean"
	d, _ := openTable(t, spec, Env{Target: "class"})
	encode, err := stored(t, d).RowEncoder([]string{"a", "b"}, "")
	if err != nil {
		t.Fatal(err)
	}
	var columns []string
	x := make([]float32, 2)
	if err := encode([]string{"", ""}, x, func(w Warning) { columns = append(columns, w.Column) }); err != nil || fmt.Sprint(x, columns) != "[7 5] [a]" {
		t.Errorf("got %v with warnings on %q, and the error %v", x, columns, err)
	}
}
