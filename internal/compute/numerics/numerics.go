// Package numerics defines the versions of the rules that determine a result, apart from the job and the data: how files are read
// and how numbers are computed. A run keeps the version that it started with.
//
// Other packages do not compare versions. They ask whether a [Rule] applies:
//
//	if numerics.DirectConvolution.In(version) {
//
// A change that alters the samples or the resulting bits of some job keeps the old behavior as a rule. If the newest version has been
// released, the change also adds a row to versions.
package numerics

// versions has a row for each version.
var versions = [...]struct {
	decoder int // see Decoder
}{
	2:  {decoder: 2},  // released as d352bc2
	3:  {decoder: 5},  // released as 0421556
	4:  {decoder: 6},  // released as fb23775
	5:  {decoder: 7},  // released as 79550cb
	6:  {decoder: 8},  // released as 049ecf6
	7:  {decoder: 9},  // released as 6110581
	8:  {decoder: 10}, // released as f3d4a6f
	9:  {decoder: 11}, // released as 0f93c31
	10: {decoder: 12}, // released as 404a3d6
	11: {decoder: 13}, // released as 8229f68
	12: {decoder: 14}, // released as 8097d6d
	13: {decoder: 15}, // released as 2e9b390
	14: {decoder: 16}, // released as 785c273
	15: {decoder: 17},
}

const (
	// Oldest is the version of the first release.
	Oldest = V2
	// Newest is the version of new runs.
	Newest = len(versions) - 1
	// NewestReading is the last version that changed how folders and image files are read.
	NewestReading = V3
)

// Names of versions, for package job and for tests.
const (
	V2 = 2
	V3 = 3
	V4 = 4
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

// Decoder returns the number that stands for a version in the cache key of decoded data, or 0 for an unknown version. It must change
// whenever a decoder's output changes for the same files.
func Decoder(version int) int {
	if version < 0 || version > Newest {
		return 0
	}
	return versions[Of(version)].decoder
}
