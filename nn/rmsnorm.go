package nn

import "errors"

// RMSNormalization normalizes its input by the root mean square over the last axis (Zhang and Sennrich 2019). It
// computes y = scale·x/sqrt(mean(x²) + Epsilon). Its tensor is "scale".
type RMSNormalization struct {
	Epsilon float64 `yaml:"epsilon" json:"epsilon"` // small constant added to the mean square to avoid division by zero
	// Whether the factor is 1 + scale, with a scale that starts at zero, as in Gemma.
	ZeroCentered bool `yaml:"zero_centered,later,omitempty" json:"zero_centered,omitempty"`
	Common       `yaml:",inline"`
}

// NewRMSNormalization returns a layer with Keras' defaults.
func NewRMSNormalization() *RMSNormalization {
	return &RMSNormalization{Epsilon: 1e-6, Common: defaultCommon}
}

func (*RMSNormalization) Kind() string { return "rms_normalization" }

// Validate implements [LayerSpec].
func (l *RMSNormalization) Validate() error {
	return errors.Join(checkEpsilon(l.Epsilon), checkName(l.Name))
}

func (l *RMSNormalization) add(b *builder) error {
	n, err := b.norm(false, false, l.Epsilon)
	if err != nil {
		return err
	}
	initializer := "ones"
	if l.ZeroCentered {
		initializer = "zeros"
	}
	if n.gamma, err = b.tensor("scale", initializer, n.c); err != nil {
		return err
	}
	return b.push(operation{plan: layerNorm{norm: n, rms: true, zeroCentered: l.ZeroCentered}, name: l.Kind(), reusable: true, packed: true, flops: 5 * int64(b.width)})
}
