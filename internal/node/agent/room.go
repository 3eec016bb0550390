package agent

import (
	"sort"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/shard"
)

// cacheRoom is how much of a step the cache of a node holds.
type cacheRoom struct {
	known    bool
	bytes    int64 // the size of the cache, which follows the free space
	uncached int   // see step.Contribution.Uncached
}

// uncachedUnits returns step.Contribution.Uncached. It may change how packed data is localized.
func (a *agent) uncachedUnits() int {
	t := a.task
	if bytes := t.Supply.Cache.CacheBytes(); !a.room.known || bytes != a.room.bytes {
		units := step.MostUnits(t)
		uncached := sort.Search(units, func(n int) bool {
			shards := step.ShardsOf(t, shard.Range{Hi: units - n})
			need := t.Supply.Cache.BytesFor(shards.Len(), t.Plan.MaxMicrobatches(), t.Job.ShuffleWindow)
			return need <= bytes && (t.Supply.Groups > 0 || dataset.Localize(t.AllData, localityOf(t, shards)) == 0)
		})
		a.room = cacheRoom{true, bytes, uncached}
	}
	return a.room.uncached
}

// giveWay evicts decoded data from the disk of the checkpoints, and reports whether it has freed any space.
func (a *agent) giveWay(bytes int64) bool {
	if decoded.Evict(decoded.Unused(a.cfg.Decoded, a.cfg.Checkpoints), bytes) > 0 {
		return true
	}
	freed, err := a.task.Supply.Cache.GiveWay(a.cfg.Checkpoints, bytes)
	if err != nil {
		a.log.Warn("cannot free the space of the data cache", "error", err)
	}
	return freed
}
