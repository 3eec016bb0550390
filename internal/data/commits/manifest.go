package commits

import (
	"io"
	"path"
	"regexp"
	"strings"
)

// manifestName matches the manifest of Redshift, and that of Athena, which has the ID of a query.
var manifestName = regexp.MustCompile(`^(manifest|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}-manifest\.csv)$`)

// IsManifest reports whether a file name is that of an export's manifest.
func IsManifest(name string) bool {
	return strings.Contains(name, "manifest") && manifestName.MatchString(name)
}

// ManifestPrefix returns how the paths of an export's parts begin, if a path may be that of its manifest. Redshift puts
// the prefix of an UNLOAD before the names of all its files.
func ManifestPrefix(name string) (prefix string, mayBe bool) {
	if dir, base := path.Split(name); IsManifest(base) {
		return dir, true
	}
	return strings.CutSuffix(name, "manifest")
}

// unloadedName matches what Redshift appends to the prefix for a part: partitions, its number and extensions.
var unloadedName = regexp.MustCompile(`^/?([^/]+=[^/]*/)*(\d{4}_part_\d+|\d{3})(\.(parquet|csv|json|gz|bz2|zst))*$`)

// IsUnloaded reports whether a path is that of a part which Redshift has written with a prefix.
func IsUnloaded(name, prefix string) bool {
	rest, ok := strings.CutPrefix(name, prefix)
	return ok && unloadedName.MatchString(rest)
}

// ReadManifest returns the URLs in a manifest. Redshift writes them as strings of JSON, and Athena as lines.
func ReadManifest(in io.Reader) (urls []string, err error) {
	const mostBytes = 64 << 20 // half a million URLs
	text, err := io.ReadAll(io.LimitReader(in, mostBytes))
	isDelimiter := func(r rune) bool { return r == '"' || r == '\n' || r == '\r' }
	for field := range strings.FieldsFuncSeq(string(text), isDelimiter) {
		if strings.HasPrefix(field, "s3://") {
			urls = append(urls, field)
		}
	}
	return urls, err
}
