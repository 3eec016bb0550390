//go:build !race

package longtest

// Raced says that the race detector is on.
const Raced = false
