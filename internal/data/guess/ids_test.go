package guess

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// visit returns the fields of a row of a log, by their kinds. The target y depends on the user, the item and the area.
func visit(random *rand.Rand, row int) map[string]any {
	user, item, area := random.IntN(150), random.IntN(300), 50+random.IntN(200)
	taste := func(id int) float64 { return rand.New(rand.NewPCG(uint64(id), 0)).NormFloat64() }
	gaps := func(every int) any { return map[bool]any{false: user, true: ""}[row%every == 7%every] }
	return map[string]any{
		"gap":    gaps(3000), // the user, except in one row
		"gaps":   gaps(2),
		"y":      fmt.Sprintf("%.3f", taste(user)+taste(1000+item)+float64(area)/50+random.NormFloat64()),
		"user":   user,
		"item":   item,
		"area":   area,
		"town":   fmt.Sprint("t", user%120), // describes the user
		"code":   fmt.Sprint("x", item),
		"title":  fmt.Sprintf("Part %d Returns", item),
		"zip":    fmt.Sprintf("%05d", user+150*random.IntN(2)),
		"thirty": fmt.Sprint("c", random.IntN(30)),
		"three":  fmt.Sprint("c", random.IntN(3)),
		"unique": fmt.Sprint("u", row),
		"count":  int(math.Exp(2 + 1.5*random.NormFloat64())),
		"shelf":  []int{random.IntN(60), 7 * random.IntN(9)}[row%2], // some values are far more frequent
		"vector": fmt.Sprintf(`"[%d,1]"`, item),
		"items":  fmt.Sprintf(`"[%s]"`, strings.Repeat(fmt.Sprint(item, " "), row%11)),
		"genres": fmt.Sprintf(`"['Slice of Life', 'g%d']"`, item%40),
		"long":   fmt.Sprintf(`"[%s]"`, strings.Repeat(fmt.Sprint(item, " "), row%100)),
		"maybe":  fmt.Sprintf(`"[%s]"`, strings.Repeat(fmt.Sprint(item), row%2)),
		"floats": fmt.Sprintf(`"[%d.5,1]"`, item),
		"five":   user % 5,
		"row":    row,
		"rare":   max(row, 50),
		"time":   random.IntN(1e9),
		"date":   time.Unix(int64(row)*9000, 0).UTC().Format(time.DateOnly),
		"text":   fmt.Sprintf("this is what reader %d wrote about book b%d", row, item),
	}
}

// guessLog guesses the task of 3,000 visits. columns has the form "NAME:KIND NAME:KIND", and y is added to them.
func guessLog(t *testing.T, columns string, known Known) (*Task, error) {
	t.Helper()
	const seed = 1
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	names, kinds := []string{"y"}, []string{"y"}
	for _, column := range strings.Fields(columns) {
		name, kind, _ := strings.Cut(column, ":")
		names, kinds = append(names, name), append(kinds, kind)
	}
	text := &strings.Builder{}
	text.WriteString(strings.Join(names, ","))
	for row := range 3000 {
		fields, separator := visit(random, row), "\n"
		for _, kind := range kinds {
			fmt.Fprint(text, separator, fields[kind])
			separator = ","
		}
	}
	rows, err := table.Read(t.Context(), strings.NewReader(text.String()), "log.csv", t.TempDir(), table.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close() // only read from
	known.Header = true
	return Table(t.Context(), source.Of(rows), "log.csv", known)
}

func TestIDsAreFeaturesOrSplitTheRows(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	list := strings.Fields
	ignored := cmpopts.IgnoreFields(Task{}, "Columns", "Notes", "TextOptions", "Targets", "IDBins", "Normalize")
	for _, c := range []struct {
		name, columns, ids string
		want               Task
	}{
		{"two named IDs", "user_id:user ad_id:item x:area", "", Task{IDs: list("user_id ad_id")}},
		{"ratings are no time series", "userId:user movieId:item timestamp:time", "",
			Task{IDs: list("userId movieId"), Trends: list("timestamp")}},
		{"codes, titles and leading zeros", "a:code b:title c:zip d:unique", "", Task{IDs: list("a b c")}},
		{"integers with own effects", "a:user b:item c:area", "", Task{IDs: list("a b"), NumericIDs: list("a b")}},
		{"quantities alone", "a:area b:count c:thirty d:shelf e:vector", "", Task{}},
		{"other columns beside IDs", "a:code b:count c:thirty d:three", "", Task{IDs: list("a c")}},
		{"a long tail beside many IDs", "a:code b:count c:unique", "c", Task{IDs: list("a c"), Log1p: list("b")}},
		{"uneven integers beside IDs", "a:code b:shelf", "", Task{IDs: list("a b"), NumericIDs: list("b")}},
		{"the only ID", "user_id:user x:area", "", Task{SplitByGroup: "user_id"}},
		{"the only column", "user_id:user", "", Task{IDs: list("user_id")}},
		{"an ID and what describes it", "user_id:user a:town", "", Task{SplitByGroup: "user_id", IDs: list("a")}},
		{"a subject", "patient_id:user drug_id:item", "", Task{SplitByGroup: "patient_id", IDs: list("drug_id")}},
		{"a subject with a gap", "patient_id:gap x:area", "", Task{SplitByGroup: "patient_id", Impute: true}},
		{"a subject with many gaps", "patient_id:gaps x:area", "", Task{Ignore: list("patient_id")}},
		{"the only ID with a gap", "user_id:gap x:area", "", Task{SplitByGroup: "user_id", Impute: true}},
		{"gaps are no group", "user_id:gaps a:town", "", Task{Ignore: list("user_id"), IDs: list("a")}},
		{"two IDs with gaps", "user_id:gaps ad_id:item", "", Task{IDs: list("user_id ad_id")}},
		{"two subjects", "patient:user speaker:item x:area", "", Task{SplitByGroup: "speaker", Ignore: list("patient")}},
		{"a given subject", "patient_id:user x:area", "patient_id", Task{IDs: list("patient_id")}},
		{"a given quantity", "a:code x:area", "x", Task{IDs: list("a x")}},
		{"IDs in time order", "day:date user_id:user ad_id:item", "",
			Task{IDs: list("user_id ad_id"), SplitByTime: "day", Trends: list("day"),
				Cycles: map[string][]string{"day": list("weekday day")}}},
		{"a user beside a list", "user_id:user a:items", "",
			Task{IDs: list("user_id"), IDLists: []tabular.IDListColumn{{Name: "a", MaxLen: 16, Bins: 8192}}}},
		{"a few IDs", "type_id:five user:five x:five", "", Task{Categories: list("type_id user")}},
		{"IDs that hardly repeat", "order_id:rare id:row x:area", "", Task{Ignore: list("order_id")}},
		{"a text and a few IDs", "rater_id:five review:text", "",
			Task{Categories: list("rater_id"), Texts: list("review"), OnlyText: true, Loss: "number"}},
		{"IDs beside a text", "a:code review:text", "", Task{IDs: list("a"), Texts: list("review")}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			got, err := guessLog(t, c.columns, Known{IDs: c.ids})
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, *got, cmpopts.EquateEmpty(), ignored); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestListsOfIDsAreToldFromVectors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, columns, ids, want string }{
		{"integers", "a:items", "", "a 16 8192; "},
		{"equally many strings", "a:genres", "", "a 8 4096; "},
		{"long lists", "a:long", "", "a 64 8192; "},
		{"one ID or none", "a:maybe", "", "a 8 8192; "},
		{"equally many integers", "a:vector", "", ""},
		{"named as IDs", "item_ids:vector", "", "item_ids 8 8192; "},
		{"given as IDs", "a:vector", "a", "a 8 8192; "},
		{"floats", "item_ids:floats", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			task, err := guessLog(t, c.columns, Known{IDs: c.ids})
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			for _, list := range task.IDLists {
				got += fmt.Sprintf("%s %d %d; ", list.Name, list.MaxLen, list.Bins)
			}
			if got != c.want || task.IDs != nil || task.Texts != nil {
				t.Errorf("got lists %q, IDs %q and texts %q, want only lists %q", got, task.IDs, task.Texts, c.want)
			}
			isAdvised := strings.Contains(strings.Join(task.Notes, ""), "--ids a")
			if isAdvised != (c.name == "equally many integers") {
				t.Errorf("got the notes %q", task.Notes)
			}
		})
	}
}

func TestInvalidIDColumnsAreRejected(t *testing.T) {
	t.Parallel()
	for want, known := range map[string]Known{
		`"iten" is not allowed`:               {IDs: "iten"},
		"ids: column y is a target":           {IDs: "item,y"},
		"ids: a published model reads no IDs": {IDs: "item", Input: "text"},
	} {
		if _, err := guessLog(t, "item:item review:text", known); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

// Quantities stay smooth with steep slopes, rare classes, and noise that grows with the value.
func TestOnlyUnrelatedEffectsAreRough(t *testing.T) {
	t.Parallel()
	const seed = 2
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	click := func(rate float64) float64 { return math.Floor(rate + random.Float64()) }
	for name, c := range map[string]struct {
		target func(value int) float64
		isID   bool
	}{
		"a steep slope":       {func(v int) float64 { return float64(10*v + random.IntN(20)) }, false},
		"growing noise":       {func(v int) float64 { return float64(random.IntN(1 + v*v)) }, false},
		"clicks in the tail":  {func(v int) float64 { return click(min(0.5, float64(v)/1000)) }, false},
		"a constant":          {func(int) float64 { return 7 }, false},
		"rare clicks for IDs": {func(v int) float64 { return click([]float64{0.01, 0.2}[v*v%7%2]) }, true},
	} {
		effects := make([]effect, 2000)
		for range 20_000 {
			value := int(100 * random.ExpFloat64())
			effects[value] = effects[value].with(c.target(value))
		}
		effects = slices.DeleteFunc(effects, func(e effect) bool { return e.rows == 0 })
		if got := isRough(effects, targetContrast); got != c.isID {
			t.Errorf("%s: the effects are rough: %v", name, got)
		}
		if isRough(effects, frequencyContrast) {
			t.Errorf("%s: exponential frequencies are rough", name)
		}
	}
}

func TestTheTableGrowsWithItsIDs(t *testing.T) {
	t.Parallel()
	for values, want := range map[int]int{40: 1 << 12, 10_000: 1 << 18, 1e6: 1 << 20, 8e6: 1 << 21, 1e9: 1 << 24} {
		if got := binsFor(values); got != want {
			t.Errorf("%d IDs get %d rows, want %d", values, got, want)
		}
	}
}

func TestFlagsNameColumnsInAnyCase(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]string{"clicked": "CLICKED", "Y": "Y", "y": "y"} {
		got, err := guessLog(t, "CLICKED:three Y:area SHOP:item", Known{Target: target, IDs: "shop"})
		if err != nil || !slices.Equal(got.Targets, []string{want}) || !slices.Contains(got.IDs, "SHOP") {
			t.Errorf("--target %s: got %+v, %v", target, got, err)
		}
	}
}

func TestIDsThatAreStoredAsFractionsAreCounted(t *testing.T) {
	t.Parallel()
	rows := [][]string{{"a", "ad_id", "y"}}
	for i := range 300 {
		rows = append(rows, []string{fmt.Sprint(i%30, ".5"), fmt.Sprint(i%47, ".25"), fmt.Sprint(i % 47 % 7)})
	}
	file, err := parquetfile.Encode(rows, 100)
	if err != nil {
		t.Fatal(err)
	}
	log, err := table.Read(t.Context(), bytes.NewReader(file), "log.parquet", t.TempDir(), table.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close() // only read from
	got, err := Table(t.Context(), source.Of(log), "log.parquet", Known{Header: true, IDs: "a"})
	if err != nil || !slices.Equal(got.Columns[:2], []string{"a: about 30 IDs", "ad_id: about 47 IDs"}) {
		t.Errorf("got %+v, %v", got, err)
	}
}
