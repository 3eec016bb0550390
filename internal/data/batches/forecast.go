package batches

// A Forecast says which samples a node will probably compute, from some batch on. An incorrect one costs only time.
type Forecast struct {
	Lo, Hi, Units int // in a step with so many units of work, the node has those from Lo to Hi-1

	// UnitSamples is the length of a microbatch. With 0, each unit is a whole batch.
	UnitSamples int
	// Place is then the unit that the batch is.
	Place int

	// Ahead is the number of further batches that keep the node busy while others are copied.
	Ahead int
}

// Parts returns the parts of the batch that the node will probably need.
func (f Forecast) Parts(b *Batch) []Part {
	switch {
	case f.Lo >= f.Hi:
		return nil
	case f.UnitSamples > 0:
		units := (b.Samples + f.UnitSamples - 1) / f.UnitSamples
		lo, hi := f.Lo*units/f.Units, (f.Hi*units+f.Units-1)/f.Units
		return b.Parts(lo*f.UnitSamples, hi*f.UnitSamples)
	case f.Lo <= f.Place && f.Place < f.Hi:
		return b.Parts(0, b.Samples)
	}
	return nil
}

// After returns the forecast from the next batch on.
func (f Forecast) After(b *Batch) Forecast {
	if f.Place++; f.Place >= f.Units || b.Has(IsLast) {
		f.Place = 0
	}
	return f
}
