package draft

import (
	"regexp"
	"strings"
	"testing"
)

func TestAJobThatWastesItsMachinesIsAMisfit(t *testing.T) {
	t.Parallel()
	j := forMachines(t, chatJob, Work{}, 1)
	for name, c := range map[string]struct {
		work Work
		want string
	}{
		"a small gradient":  {Work{Samples: 5000, Params: 300_000, FLOPs: 100e9}, `^$`},
		"a large gradient":  {Work{Samples: 5000, Params: 60_000_000, FLOPs: 100e9}, `no gain from 4 .* the network$`},
		"one between":       {Work{Samples: 5000, Params: 12_000_000, FLOPs: 100e9}, `only about 1\.\d from 4 `},
		"a job of a second": {Work{Samples: 50, Params: 1000, FLOPs: 1e3}, `^$`},
		"unknown costs":     {Work{Samples: 5000}, `^$`},
	} {
		if got := misfit(j, c.work, 4); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: got %q, want a match of %q", name, got, c.want)
		}
	}

	// Half of the speedup that two machines can give is no speedup.
	if got := misfit(j, Work{Samples: 5000, Params: 20_000_000, FLOPs: 100e9}, 2); !strings.Contains(got, "no gain") {
		t.Errorf("two machines: got %q", got)
	}
}
