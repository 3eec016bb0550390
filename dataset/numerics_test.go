package dataset

import (
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

func TestEveryWayOfReadingHasADecoderVersionOfItsOwn(t *testing.T) {
	t.Parallel()
	readers := map[int]int{}
	for version := numerics.Released; version <= numerics.Newest; version++ {
		decoder, ok := decoderVersions[version]
		if _, taken := readers[decoder]; !ok || taken {
			t.Errorf("numerics version %d has no decoder version of its own", version)
		}
		readers[decoder] = version
	}
}
