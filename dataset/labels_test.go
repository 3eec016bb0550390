package dataset

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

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
