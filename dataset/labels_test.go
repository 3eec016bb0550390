package dataset

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const flatsAndHouses = "area,price,Kind\n40,100,flat\n90,300,house\n60,200,flat\n200,900,villa\n"

// twoTargets is a table that predicts a number and a class.
func twoTargets(t testing.TB, table string) *CSV {
	t.Helper()
	spec := csvOf(t, table, "")
	spec.Targets = []string{"price", "kind"}
	return spec
}

func TestATablePredictsNumbersAndClassesTogether(t *testing.T) {
	spec := twoTargets(t, flatsAndHouses)
	env := Env{CacheDir: t.TempDir(), Target: "number", Targets: map[string]string{"price": "number", "kind": "class"}}
	d, _, err := Open(t.Context(), spec, env)
	if err != nil {
		t.Fatal(err)
	}
	defer Close(d)
	want := []Label{{Name: "price", Len: 1}, {Name: "Kind", Len: 1, Classes: 3, ClassNames: []string{"flat", "house", "villa"}}}
	if diff := cmp.Diff(want, d.Info().Labels); diff != "" {
		t.Error(diff)
	}
	for i, y := range [][]float32{{100, 0}, {300, 1}, {200, 0}, {900, 2}} {
		if got := read(t, d, i).Y; !cmp.Equal(got, y) {
			t.Errorf("row %d is labelled %v, want %v", i, got, y)
		}
	}
	at := filepath.Join(t.TempDir(), "packed")
	if err := Pack(t.Context(), spec, env, at); err != nil {
		t.Fatal(err)
	}
	packed, _, err := Open(t.Context(), &Packed{Path: at}, Env{})
	if err != nil {
		t.Fatal(err)
	}
	defer Close(packed)
	if packed.Fingerprint() != d.Fingerprint() || !cmp.Equal(packed.Info().Labels, want) {
		t.Errorf("packed data are others: %v", packed.Info())
	}
}

func TestEachTargetHasTheTypeOfItsLoss(t *testing.T) {
	for want, targets := range map[string]map[string]string{
		"column Kind has 3 categories, such as":      {"price": "number", "kind": "number"},
		"column price has continuous values such as": {"price": "class", "kind": "class"},
		"": nil, // no job says it
	} {
		spec := twoTargets(t, strings.Replace(flatsAndHouses, "100", "100.5", 1))
		d, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir(), Targets: targets})
		if err != nil && want != "" && strings.Contains(err.Error(), want) {
			continue
		}
		if err != nil || want != "" {
			t.Errorf("%v: got %v, want %q", targets, err, want)
			continue
		}
		if labels := d.Info().Labels; len(labels) != 2 || labels[1].Classes != 3 {
			t.Errorf("without a job, the labels are %v", labels)
		}
		Close(d)
	}
}

func TestRelabelGivesEachOutputItsPart(t *testing.T) {
	info := Info{Name: "mixed", Input: []int{1}, Target: 3, Labels: []Label{{Name: "Sale Price", Len: 2}, {Name: "kind", Len: 1, Classes: 3}}}
	m, err := NewMemory(info, nil, []float32{7, 8}, []float32{0.5, -1, 2, 3, 4, 0})
	if err != nil {
		t.Fatal(err)
	}
	d, err := Relabel(m, []Wanted{{"kind", true}, {"sale_price", false}, {"kind", false}})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range [][]float32{{0, 0, 1, 0.5, -1, 2}, {1, 0, 0, 3, 4, 0}} {
		if got := read(t, d, i); !cmp.Equal(got.Y, want) || got.X[0] != float32(7+i) {
			t.Errorf("sample %d is %v, want the label %v", i, got, want)
		}
	}
	if n := d.Info().Labels[0].Len; n != 3 || d.Info().Target != 6 {
		t.Errorf("labels %v of %d values", d.Info().Labels, d.Info().Target)
	}
	again, err := Relabel(d, []Wanted{{"kind", false}})
	if err != nil || again.Info().Target != 1 || again.Fingerprint() == d.Fingerprint() || d.Fingerprint() == m.Fingerprint() {
		t.Errorf("%v, %v", again, err)
	}
	if _, err := Relabel(m, []Wanted{{"size", false}}); err == nil || !strings.Contains(err.Error(), `no label "size" (expected one of Sale Price, kind)`) {
		t.Errorf("got %v", err)
	}
}
