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
