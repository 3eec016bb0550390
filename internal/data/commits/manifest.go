package commits

import (
	"io"
	"regexp"
	"strings"
)

// manifestName matches the manifest of Redshift, and that of Athena, which has the ID of a query.
var manifestName = regexp.MustCompile(`^(manifest|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}-manifest\.csv)$`)

// IsManifest reports whether a file name is that of an export's manifest.
func IsManifest(name string) bool {
	return strings.Contains(name, "manifest") && manifestName.MatchString(name)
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
