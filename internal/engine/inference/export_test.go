package inference

import "github.com/dlnode/dlnode/dataset"

// Windows returns the model's tokenization.
func (p *Predictor) Windows() *dataset.Windows { return p.text }
