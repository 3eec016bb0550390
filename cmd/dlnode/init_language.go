package main

import (
	"path/filepath"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/draft"
)

// languageJob returns the text of a job that fine-tunes a language model. For chats, it also trains those of the template's tokens that
// the model has never seen, without which its answers would not end.
func (b baseModel) languageJob(d draft.Data, weightsPath string) (string, error) {
	var untrained []int
	if d.Info.Padded && d.Info.Preprocess != nil {
		tokens, err := d.Info.Preprocess.Windows.TemplateTokens()
		if err == nil {
			untrained, err = b.UntrainedTokens(weightsPath, tokens)
		}
		if err != nil {
			return "", exit(codeData, err)
		}
	}
	return draft.LanguageTuning(d, filepath.ToSlash(b.files.Name), untrained), nil
}
