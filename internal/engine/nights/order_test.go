package nights

import (
	"testing"

	"github.com/dlnode/dlnode/internal/data/supply"
)

func TestAnAdoptedNightReplacesOneWithMoreRevisions(t *testing.T) {
	own := Checkpoint{Night: supply.Night{Rows: 110, MostRows: 110, Revision: 2}, Period: 10, Finished: true}
	adopted := Checkpoint{Night: supply.Night{Rows: 130, MostRows: 130, Revision: 1}, Period: 12, Finished: true}
	all := []Checkpoint{own, adopted}
	SortFurthestFirst(all)
	if adopted.Night.Compare(own.Night) <= 0 || all[0].Night != adopted.Night {
		t.Errorf("the night %+v is taken for the later one", own.Night)
	}
}
