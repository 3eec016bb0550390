package buffer

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

func TestAFileThatIsNotMappedMustFitInMemory(t *testing.T) {
	const size = math.MaxInt / 2
	if memlimit.CheckMore(size) == nil {
		t.Skip("the memory has no known limit below the address space")
	}
	if _, _, err := mapFile(nil, size, false); !IsShortage(err) {
		t.Errorf("got %v", err)
	}
}
