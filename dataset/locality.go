package dataset

// Locality describes a sample order that uses contiguous ranges of a dataset, and only some of them at a time.
type Locality struct {
	Starts  []int // the first sample of each range
	Ranges  int   // the most ranges that are in use at a time
	Samples int   // of those ranges together
}

// Localize adapts the downloads and the cache of remote packed data to a sample order, so that each range is downloaded
// once while it is in use. If the cache is too small for that, it returns an Env.KeepBytes that is enough, and
// otherwise 0. It does nothing for other datasets.
func Localize(d Dataset, l Locality) (wanted int64) {
	p := packedBelow(d)
	if p == nil || !p.remote {
		return 0
	}
	starts := mapped(l.Starts, func(i int) int { return recordOf(d, i) })
	records := l.Samples
	if p.Text != nil {
		records = l.Samples * p.width / recordTokens
	}
	wanted = p.r.Localize(starts, l.Ranges, records)
	if p.set.Test != nil { // which has a share of the cache
		wanted += (wanted + testShare - 2) / (testShare - 1)
	}
	return wanted
}

// recordOf returns the record in which sample i begins. d must be packed, or a view of packed data.
func recordOf(d Dataset, i int) int {
	if v, ok := d.(interface{ viewed() *view }); ok {
		return recordOf(v.viewed().base, v.viewed().lo+i)
	}
	if p := d.(*packed); p.Text != nil {
		return p.Text.begin(i, p.width) / recordTokens
	}
	return i
}

// Relay makes a [Share] of remote packed data serve all blocks, also those that it has to read from their source first.
// That source must not be other nodes. It does nothing for other datasets, or if d is nil.
func Relay(d Dataset) {
	if p := packedBelow(d); p != nil {
		p.r.Relay()
	}
}
