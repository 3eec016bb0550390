package memlimit

import (
	"testing"

	"github.com/dlnode/dlnode/internal/sys/cgroup"
)

func TestALimitNamesTheProgramsThatShareIt(t *testing.T) {
	for others, want := range map[int64]limit{
		1e6:   {7999e6, "set by a cgroup"},
		7.4e9: {0.6e9, "since other programs use 7.40 of the 8.00 GB set by a cgroup"},
		9e9:   {1, "since other programs use 9.00 of the 8.00 GB set by a cgroup"},
	} {
		if got := leftBy(cgroup.MemoryLimit{Bytes: 8e9, Others: others, Source: "a cgroup"}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestCheckNamesNeedAndLimit(t *testing.T) {
	if err := Check(1<<20, 1<<20); err != nil {
		t.Error(err)
	}
	if err := Check(1<<60, 0); err == nil || err.Need != 1<<60 || err.Limit <= 0 || err.Limit > 1<<50 || err.Of == "" {
		t.Errorf("an exabyte: %+v", err)
	}
}
