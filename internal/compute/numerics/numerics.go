// Package numerics defines the versions of the rules that determine a result, apart from the job and the data: how files are read
// and how numbers are computed. A run keeps the version that it started with.
package numerics

const (
	// Released is the version of the first release, d352bc2.
	Released = 2
	// Newest is the version of new runs. Increase it with any change that alters the samples or the resulting bits of some job, and
	// keep the old behavior for older versions.
	Newest = 4
	// NewestReading is the last version that changed how files are read.
	NewestReading = 3
)

// Of resolves a version of 0 to the newest.
func Of(version int) int {
	if version == 0 {
		return Newest
	}
	return version
}

// Reading returns the version that introduced the file-reading rules of a version. Decoded data, packed data and the preprocessing
// in checkpoints record this one, so all versions with the same reading rules can share them.
func Reading(version int) int { return min(Of(version), NewestReading) }
