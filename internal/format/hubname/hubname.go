// Package hubname reads the name of a model from the address of its page on the Hugging Face Hub.
package hubname

import (
	"regexp"
	"strings"
)

// pageAddress matches the address of a model's page, or of a page of its files.
var pageAddress = regexp.MustCompile(`^(?:https?://)?(?:www\.)?(?:huggingface\.co|hf\.co)/([\w.-]+/[\w.-]+)(?:/(?:tree|blob|resolve|commit)/([\w.-]+)(?:/.*)?|/)?(?:[?#].*)?$`)

// Of returns the name of the model whose address is s, or else s.
func Of(s string) string {
	if parts := pageAddress.FindStringSubmatch(s); parts != nil {
		return strings.TrimSuffix(parts[1]+"@"+parts[2], "@")
	}
	return s
}
