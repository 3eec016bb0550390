package schema

import (
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func FuzzParseFilter(f *testing.F) {
	f.Add("label=1; rating = 4,5")
	fuzz.Run(f, func(t *testing.T, text string) {
		filter, err := ParseFilter(text, numerics.Newest)
		for _, c := range filter {
			if c.Field == "" || err != nil {
				t.Errorf("%q has the condition %+v (%v)", text, c, err)
			}
		}
	})
}
