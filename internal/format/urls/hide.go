package urls

import (
	"regexp"
	"strings"
)

// hidden replaces a secret, as in the method Redacted of package net/url.
const hidden = "xxxxx"

var (
	// userInfo matches the start of a URL with a user, who may be a token, and an optional password. The password may
	// have characters that should have been escaped.
	userInfo = regexp.MustCompile(`(?i)\b((?:https?|s3)://)(?:[^\s"/@:]*:[^\s"]*@|[^\s"/?]*@)`)

	// query matches a URL up to the end of its parameters. They may be a part of YAML or JSON, which escapes an "&".
	query = regexp.MustCompile(`(?i)\b((?:https?|s3)://[^\s"'?]*\?)(?:[^\s"'\\,}\]]|\\u[0-9a-f]{4})+`)
)

// HideSecrets returns a text without the users, passwords and queries of the URLs in it. A query may have a token or a
// signature.
func HideSecrets(text string) string {
	if !strings.Contains(text, "://") { // much faster than the patterns
		return text
	}
	text = userInfo.ReplaceAllString(text, "${1}"+hidden+"@")
	return query.ReplaceAllString(text, "${1}"+hidden)
}
