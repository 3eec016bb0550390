package nn

import (
	"errors"
)

// Conv1D applies a 1D convolution to sequences of shape timesteps × channels. It is equivalent to [Conv2D] on images of
// height 1. As in Keras, the layer ignores the padding mask. Its tensors are "kernel" [kernel_size, channels/groups,
// filters] and "bias" [filters].
type Conv1D struct {
	Filters           int         `yaml:"filters" json:"filters"`                                                // number of filters (output channels)
	KernelSize        int         `yaml:"kernel_size" json:"kernel_size"`                                        // length of the convolution window
	Strides           int         `yaml:"strides" json:"strides"`                                                // stride of the convolution
	Padding           string      `yaml:"padding" json:"padding"`                                                // "valid" for no padding, or "same" to pad evenly with zeros
	DilationRate      int         `yaml:"dilation_rate" json:"dilation_rate"`                                    // dilation rate, for a dilated convolution
	Groups            int         `yaml:"groups" json:"groups"`                                                  // number of groups into which the input channels and the filters are split, see [Conv2D]
	Activation        string      `yaml:"activation" json:"activation"`                                          // activation function, one of [Activations]
	UseBias           bool        `yaml:"use_bias" json:"use_bias"`                                              // whether the layer uses a bias vector
	KernelInitializer string      `yaml:"kernel_initializer" json:"kernel_initializer"`                          // initializer of the kernel, one of [Initializers]
	BiasInitializer   string      `yaml:"bias_initializer" json:"bias_initializer"`                              // initializer of the bias, one of [Initializers]
	KernelRegularizer Regularizer `yaml:"kernel_regularizer,later,omitempty" json:"kernel_regularizer,omitzero"` // regularizer of the kernel, see [Regularizer]
	Common            `yaml:",inline"`
}

// SeparableConv1D is the 1D version of [SeparableConv2D], for sequences of shape timesteps × channels. Its tensors are
// "depthwise_kernel" [kernel_size, channels, depth_multiplier], "pointwise_kernel" [1, channels · depth_multiplier,
// filters] and "bias" [filters].
type SeparableConv1D struct {
	Filters              int         `yaml:"filters" json:"filters"`                                                      // number of output channels
	KernelSize           int         `yaml:"kernel_size" json:"kernel_size"`                                              // length of the convolution window
	Strides              int         `yaml:"strides" json:"strides"`                                                      // stride of the convolution
	Padding              string      `yaml:"padding" json:"padding"`                                                      // "valid" for no padding, or "same" to pad evenly with zeros
	DepthMultiplier      int         `yaml:"depth_multiplier" json:"depth_multiplier"`                                    // number of depthwise output channels per input channel
	DilationRate         int         `yaml:"dilation_rate" json:"dilation_rate"`                                          // dilation rate, for a dilated convolution
	Activation           string      `yaml:"activation" json:"activation"`                                                // activation function, one of [Activations]
	UseBias              bool        `yaml:"use_bias" json:"use_bias"`                                                    // whether the layer uses a bias vector
	DepthwiseInitializer string      `yaml:"depthwise_initializer" json:"depthwise_initializer"`                          // initializer of the depthwise kernel, one of [Initializers]
	PointwiseInitializer string      `yaml:"pointwise_initializer" json:"pointwise_initializer"`                          // initializer of the pointwise kernel, one of [Initializers]
	BiasInitializer      string      `yaml:"bias_initializer" json:"bias_initializer"`                                    // initializer of the bias, one of [Initializers]
	DepthwiseRegularizer Regularizer `yaml:"depthwise_regularizer,later,omitempty" json:"depthwise_regularizer,omitzero"` // regularizer of the depthwise kernel, see [Regularizer]
	PointwiseRegularizer Regularizer `yaml:"pointwise_regularizer,later,omitempty" json:"pointwise_regularizer,omitzero"` // regularizer of the pointwise kernel, see [Regularizer]
	Common               `yaml:",inline"`
}

// NewConv1D returns a convolution with Keras' defaults.
func NewConv1D(filters, size int, activation string) *Conv1D {
	return &Conv1D{
		Filters: filters, KernelSize: size, Strides: 1, Padding: "valid", DilationRate: 1, Groups: 1, Activation: activation,
		UseBias: true, KernelInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

// NewSeparableConv1D returns a separable convolution with Keras' defaults.
func NewSeparableConv1D(filters, size int, activation string) *SeparableConv1D {
	return &SeparableConv1D{
		Filters: filters, KernelSize: size, Strides: 1, Padding: "valid", DepthMultiplier: 1, DilationRate: 1, Activation: activation,
		UseBias: true, DepthwiseInitializer: "glorot_uniform", PointwiseInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*Conv1D) Kind() string          { return "conv1d" }
func (*SeparableConv1D) Kind() string { return "separable_conv1d" }

// Validate implements [LayerSpec].
func (c *Conv1D) Validate() error {
	return errors.Join(checkSteps(c.KernelSize, c.Strides, c.DilationRate), c.as2D().Validate())
}

// Validate implements [LayerSpec].
func (c *SeparableConv1D) Validate() error {
	return errors.Join(checkSteps(c.KernelSize, c.Strides, c.DilationRate), c.as2D().Validate())
}

func checkSteps(size, strides, dilation int) error {
	return errors.Join(checkLength("kernel_size", size), checkLength("strides", strides), checkLength("dilation_rate", dilation))
}

// across converts a number of timesteps, which checkSteps has checked, to a size in images of height 1.
func across(n int) Pair { return Pair{1, min(max(n, 1), maxLength)} }

// as2D returns the same convolution for images of height 1.
func (c *Conv1D) as2D() *Conv2D {
	return &Conv2D{
		Filters: c.Filters, KernelSize: across(c.KernelSize), Strides: across(c.Strides), Padding: c.Padding, DilationRate: across(c.DilationRate),
		Groups: c.Groups, Activation: c.Activation, UseBias: c.UseBias, KernelInitializer: c.KernelInitializer,
		BiasInitializer: c.BiasInitializer, KernelRegularizer: c.KernelRegularizer, Common: c.Common,
	}
}

// as2D returns the same convolution for images of height 1.
func (c *SeparableConv1D) as2D() *SeparableConv2D {
	return &SeparableConv2D{
		Filters: c.Filters, KernelSize: across(c.KernelSize), Strides: across(c.Strides), Padding: c.Padding, DepthMultiplier: c.DepthMultiplier,
		DilationRate: across(c.DilationRate), Activation: c.Activation, UseBias: c.UseBias, DepthwiseInitializer: c.DepthwiseInitializer,
		PointwiseInitializer: c.PointwiseInitializer, BiasInitializer: c.BiasInitializer, DepthwiseRegularizer: c.DepthwiseRegularizer,
		PointwiseRegularizer: c.PointwiseRegularizer, Common: c.Common,
	}
}

func (c *Conv1D) add(b *builder) error          { return c.as2D().over(b, 1) }
func (c *SeparableConv1D) add(b *builder) error { return c.as2D().over(b, 1) }
