package family

// HasDropout reports whether the published architecture has dropout where Options.Dropout puts it. Of the language models, only GPT-2
// has any on its residual branches.
func (o *Origin) HasDropout() bool { return o.Head != Language || o.Type == "gpt2" }
