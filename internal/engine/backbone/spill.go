package backbone

// Spill returns the fraction of the samples whose features don't fit into the cache, which must still be empty.
func (f *Backbone) Spill() float64 {
	each := cacheBytes(f.Model.OutputLen() + f.data[Training].Info().Target)
	return max(0, 1-float64(f.free.Load()/each)/float64(len(f.cache[Training])+len(f.cache[Validation])))
}
