package infer_test

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/infer"
)

func TestIDsOfAnyTypeAndUnseenIDsArePredicted(t *testing.T) {
	m := load("visits")
	price := func(rooms, town any) float64 {
		p := must(m.Predict(t.Context(), infer.Row{"rooms": rooms, "town": town}))
		if (len(p.Warnings) > 0) != (rooms == nil) { // no training row lacked the ID
			t.Errorf("%v, %v: warnings %q", rooms, town, p.Warnings)
		}
		return float64(p.Values[0])
	}
	known := price(6, "Bonn")
	if math.Abs(known-420_000) > 5000 {
		t.Errorf("the price for known IDs is %v, want 420000", known)
	}
	for _, rooms := range []any{6.0, "6", " 6.0", uint8(6)} {
		if got := price(rooms, "Bonn"); got != known {
			t.Errorf("the ID %#v gives %v, but 6 gives %v", rooms, got, known)
		}
	}
	unseen := price(77, "Bonn")
	if unseen != price(nil, "Bonn") || unseen <= price(1, "Bonn") || unseen >= known || unseen <= price(77, "Ulm") {
		t.Errorf("an unseen ID gives %v, want a middling price that depends only on the town", unseen)
	}
}

func TestAListOfIDsMayBeAnySliceOrItsText(t *testing.T) {
	m := load("lists")
	predict := func(rooms any) infer.Prediction { return must(m.Predict(t.Context(), infer.Row{"rooms": rooms})) }
	known := predict([]int{6, 1}).Values[0]
	for _, rooms := range []any{[]string{"6", "1"}, [2]float64{6, 1}, []any{6, nil, "1"}, "[6 1]"} {
		if p := predict(rooms); p.Values[0] != known || len(p.Warnings) > 0 {
			t.Errorf("%#v gives %v and the warnings %q, want %v", rooms, p.Values[0], p.Warnings, known)
		}
	}
	if p := predict([]int{5, 6, 1}); p.Values[0] != known || len(p.Warnings) != 1 {
		t.Errorf("a long list gives %v and the warnings %q, want %v and a warning", p.Values[0], p.Warnings, known)
	}
	if empty := predict([]int{}).Values[0]; empty == known || empty != predict(nil).Values[0] {
		t.Errorf("an empty list gives %v, want the same as nil, and not %v", empty, known)
	}
	if _, err := m.Predict(t.Context(), infer.Row{"rooms": 6}); err == nil {
		t.Error("a single number is taken for a list")
	}
}
