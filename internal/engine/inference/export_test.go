package inference

import "github.com/dlnode/dlnode/dataset"

// Windows returns how the model reads texts.
func (p *Predictor) Windows() *dataset.Windows { return p.text }
