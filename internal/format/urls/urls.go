// Package urls recognizes the addresses of models on the Hugging Face Hub, and of buckets. Its users need not link the clients of either.
package urls

import (
	"fmt"
	"regexp"
	"strings"
)

// pageAddress matches the address of a model's page, or of a page of its files.
var pageAddress = regexp.MustCompile(`^(?:https?://)?(?:www\.)?(?:huggingface\.co|hf\.co)/([\w.-]+/[\w.-]+)(?:/(?:tree|blob|resolve|commit)/([\w.-]+)(?:/.*)?|/)?(?:[?#].*)?$`)

// HubName returns the name of the model whose address is s, or else s.
func HubName(s string) string {
	if parts := pageAddress.FindStringSubmatch(s); parts != nil {
		return strings.TrimSuffix(parts[1]+"@"+parts[2], "@")
	}
	return s
}

// BucketScheme is the prefix of a bucket URL.
const BucketScheme = "s3://"

// IsBucket reports whether text is meant as a bucket URL. The scheme is case-insensitive.
func IsBucket(text string) bool {
	return len(text) >= len(BucketScheme) && strings.EqualFold(text[:len(BucketScheme)], BucketScheme)
}

// NotPacked returns the error for data at a URL that is not packed data. setting names the field or flag with the URL. The error
// doesn't quote the URL, which may contain a token.
func NotPacked(setting string) error {
	const text = "%s is a URL, but only packed data is read from URLs, " +
		"and Parquet files in a bucket with in_place: true. " +
		"Download the data, and use the local path; to serve it to other machines, run 'dlnode data pack', " +
		"upload the result, and pass its URL to --data"
	return fmt.Errorf(text, setting)
}
