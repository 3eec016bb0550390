package imagefile

import (
	"crypto/sha256"
	"testing"
)

// The digest of an unreadable image is part of cache keys, so it must not follow the wording of the errors.
func TestDigestsOfUnreadableImagesAreStable(t *testing.T) {
	dir := t.TempDir()
	for field, hashed := range map[string]string{
		"":                   "the value is missing in a column of pictures",
		"https://host/1.png": "it is a web address (want the name of a file: download the pictures first)",
		dir:                  "it is a directory (want a picture file)",
	} {
		if Digest(dir, []byte(field)) != sha256.Sum256([]byte(hashed)) {
			t.Errorf("the digest for %q is not that of %q", field, hashed)
		}
	}
}
