// Package numerics defines the versions of the rules that determine a result, apart from the job and the data: how files are read
// and how numbers are computed. A run keeps the version that it started with.
package numerics

const (
	// V2 is the version of the first release, d352bc2.
	V2 = 2
	// V3 is the version of the second release, 0421556.
	V3 = 3
	// V4 is the version of the third release, fb23775.
	V4 = 4
	// Newest is the version of new runs. Increase it with any change that alters the samples or the resulting bits of some job, and
	// keep the old behavior for older versions.
	Newest = 5
	// NewestReading is the last version that changed how folders and image files are read.
	NewestReading = V3
)

// Of resolves a version of 0 to the newest.
func Of(version int) int {
	if version == 0 {
		return Newest
	}
	return version
}

// Reading returns the version that introduced a version's rules for reading folders and image files. Packed data and the preprocessing
// in checkpoints record this one, so all versions with the same rules can share them.
func Reading(version int) int { return min(Of(version), NewestReading) }
