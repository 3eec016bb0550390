// Package numerics numbers the versions of what a result depends on beside the job and the data:
// how files are read, and how numbers are computed. A run keeps the version that it began with.
package numerics

const (
	// Released is the version of the first release, d352bc2.
	Released = 2
	// Newest is the version of new runs. Increase it with any change after which some job reads
	// other samples or ends in other bits, and keep the older behaviour for the older versions.
	Newest = 4
	// NewestReading is the last version that changed how files are read.
	NewestReading = 3
)

// Of returns a version that a program may have left at 0, which stands for the newest.
func Of(version int) int {
	if version == 0 {
		return Newest
	}
	return version
}

// Reading returns the version that introduced the rules by which a version reads files. Decoded data, packed data and the
// preprocessing in checkpoints record this one, so all versions that read alike share them.
func Reading(version int) int { return min(Of(version), NewestReading) }
