package packing

// Speeds are recent throughput measurements in bytes per second; 0 means unknown. Pack and Unpack both count uncompressed
// bytes, so they are comparable.
type Speeds struct {
	Link   float64 // throughput of the link under load
	Pack   float64 // bytes of elements packed
	Unpack float64 // bytes of elements unpacked, and added or stored
}

// Pays reports whether to pack vectors that shrink to the given ratio of their bytes:
// if the link needs more time for the bytes saved than the processors for packing and
// unpacking.
//
//	(1 - ratio) / Link  >  1/Pack + 1/Unpack
//
// Each end of a link decides on its own, since frames say whether they are packed. If
// packing overlaps with sending, the gain is larger; but cores that pack do not compute.
// An unknown speed is assumed to favor packing, so that it gets
// measured. A caller that has stopped packing should try again from time to time, since
// the ratio changes.
func Pays(s Speeds, ratio float64) bool {
	if !(ratio < 1) {
		return false
	}
	return !(s.Link > 0) || (1-ratio)/s.Link > inverse(s.Pack)+inverse(s.Unpack)
}

// inverse returns 1/speed, 0 if the speed is unknown.
func inverse(speed float64) float64 {
	if !(speed > 0) {
		return 0
	}
	return 1 / speed
}
