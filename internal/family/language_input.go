package family

import "github.com/dlnode/dlnode/dataset"

// languageInput sets the preprocessing of a language model for n.Length tokens: its tokenizer, chat template and generation settings.
func (n *network) languageInput(d *directory) {
	if d.path == "" {
		return
	}
	d.read(templateFile) // both must be present or known to be absent
	d.read("generation_config.json")
	text, err := dataset.OpenWindows(d.path, n.Length)
	if err != nil {
		d.errs = append(d.errs, err) // it names the file
		return
	}
	n.Preprocessing = &dataset.Preprocessing{Input: []int{n.Length}, Sequence: true, Preprocess: &dataset.Preprocess{Windows: text}}
}
