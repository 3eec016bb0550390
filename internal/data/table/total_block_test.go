package table

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

func TestTotalsUseAPortableLogarithmSinceNumerics5(t *testing.T) {
	for x := 1.0; x <= 1000; x++ {
		if got, want := logarithmOf(numerics.V4)(x), math.Log10(x); got != want {
			t.Fatalf("numerics 4: log10(%v) = %v, want %v", x, got, want)
		}
		if got, want := logarithmOf(numerics.Newest)(x), fmath.Log(x)/math.Ln10; got != want {
			t.Fatalf("log10(%v) = %v, want %v", x, got, want)
		}
	}
}
