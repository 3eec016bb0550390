// Package bucketurl recognizes the URL of a bucket. It stands apart from package bucket, so that its users don't link the S3 client.
package bucketurl

import "strings"

// Scheme is the prefix of a bucket URL.
const Scheme = "s3://"

// Is reports whether text is meant as a bucket URL. The scheme is case-insensitive.
func Is(text string) bool {
	return len(text) >= len(Scheme) && strings.EqualFold(text[:len(Scheme)], Scheme)
}
