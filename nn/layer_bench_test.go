package nn

import "testing"

// feature and steps are samples of a middle layer: an image and a sequence, both of 32 channels.
var feature, steps = []int{32, 32, 32}, []int{1024, 32}

// BenchmarkLayers measures a forward and a backward of layers that mostly move numbers, in ns for each element of the
// input. Each stands behind a layer that learns, and so needs its gradient: "nothing" is that layer
// alone. A loop that runs as scalar code stands out.
func BenchmarkLayers(b *testing.B) {
	transposed := NewConv2DTranspose(32, Pair{2, 2}, "linear")
	transposed.Strides = Pair{2, 2}
	both := Place{Inputs: "batch_normalization, activation"}
	for _, c := range []struct {
		name   string
		input  []int
		layers []LayerSpec
	}{
		{"nothing", feature, []LayerSpec{NewActivation("linear")}},
		{"nothing1d", steps, []LayerSpec{NewActivation("linear")}},
		{"relu6", feature, []LayerSpec{NewActivation("relu6")}},
		{"hard_swish", feature, []LayerSpec{NewActivation("hard_swish")}},
		{"hard_sigmoid", feature, []LayerSpec{NewActivation("hard_sigmoid")}},
		{"leaky_relu", feature, []LayerSpec{NewLeakyReLU()}},
		{"prelu", feature, []LayerSpec{NewPReLU()}},
		{"prelu_shared", feature, []LayerSpec{&PReLU{AlphaInitializer: "zeros", SharedAxes: []int{1, 2}, Common: defaultCommon}}},
		{"depthwise", feature, []LayerSpec{NewDepthwiseConv2D(Pair{3, 3}, "linear")}},
		{"up_nearest", feature, []LayerSpec{NewUpSampling2D(Pair{2, 2})}},
		{"up_bilinear", feature, []LayerSpec{&UpSampling2D{Size: Pair{2, 2}, Interpolation: "bilinear"}}},
		{"up1d", steps, []LayerSpec{&UpSampling1D{Size: 2}}},
		{"zero_padding2d", feature, []LayerSpec{&ZeroPadding2D{Padding: Borders{{1, 1}, {1, 1}}}}},
		{"zero_padding1d", steps, []LayerSpec{&ZeroPadding1D{Padding: Border{1, 1}}}},
		{"cropping2d", feature, []LayerSpec{&Cropping2D{Cropping: Borders{{1, 1}, {1, 1}}}}},
		{"cropping1d", steps, []LayerSpec{&Cropping1D{Cropping: Border{1, 1}}}},
		{"max_pooling1d", steps, []LayerSpec{NewMaxPooling1D(2)}},
		{"average_pooling1d", steps, []LayerSpec{NewAveragePooling1D(2)}},
		{"max_pooling2d", feature, []LayerSpec{NewMaxPooling2D(Pair{2, 2})}},
		{"average_pooling2d", feature, []LayerSpec{NewAveragePooling2D(Pair{2, 2})}},
		{"global_max", feature, []LayerSpec{&GlobalMaxPooling2D{}}},
		{"global_average", feature, []LayerSpec{&GlobalAveragePooling2D{}}},
		{"permute", feature, []LayerSpec{&Permute{Dims: []int{3, 1, 2}}}},
		{"rescaling", feature, []LayerSpec{NewRescaling(0.5)}},
		{"dropout", feature, []LayerSpec{NewDropout(0.5)}},
		{"spatial_dropout", feature, []LayerSpec{&SpatialDropout2D{Rate: 0.5}}},
		{"layer_norm", feature, []LayerSpec{NewLayerNormalization()}},
		{"softmax", feature, []LayerSpec{NewActivation("softmax")}},
		{"transposed", feature, []LayerSpec{transposed}},
		{"separable1d", steps, []LayerSpec{NewSeparableConv1D(32, 3, "linear")}},
		{"add", feature, []LayerSpec{NewActivation("relu"), &Add{both}}},
		{"subtract", feature, []LayerSpec{NewActivation("relu"), &Subtract{both}}},
		{"average", feature, []LayerSpec{NewActivation("relu"), &Average{both}}},
		{"multiply", feature, []LayerSpec{NewActivation("relu"), &Multiply{both}}},
		{"maximum", feature, []LayerSpec{NewActivation("relu"), &Maximum{both}}},
		{"concat", feature, []LayerSpec{NewActivation("relu"), &Concat{Place: both}}},
		{"gate_of_channels", feature, []LayerSpec{&GlobalAveragePooling2D{}, NewReshape(1, 1, 32), &Multiply{Place{Inputs: "batch_normalization, reshape"}}}},
		{"gate_of_pixels", feature, []LayerSpec{NewConv2D(1, Pair{1, 1}, "sigmoid"), &Multiply{Place{Inputs: "batch_normalization, conv2d"}}}},
		{"add_to_pixels", feature, []LayerSpec{NewConv2D(1, Pair{1, 1}, "sigmoid"), &Add{Place{Inputs: "batch_normalization, conv2d"}}}},
	} {
		b.Run(c.name, func(b *testing.B) { benchmarkLayers(b, c.input, c.layers) })
	}
}

func benchmarkLayers(b *testing.B, input []int, layers []LayerSpec) {
	const n = 8
	layers = append([]LayerSpec{NewBatchNormalization()}, layers...)
	layers = append(layers, NewReshape(-1, 32), &GlobalAveragePooling1D{}, NewDense(1, "linear"))
	m := mustBuild(b, Spec{Loss: meanSquared, Layers: layers}, input, Target{Len: 1})
	params, grads := make([]float32, m.NumParams()), make([]float32, m.NumParams())
	m.Init(1, params)
	batch := &Batch{N: n, X: someFloats(2, n*m.InputLen()), Y: make([]float32, n), IDs: make([]uint64, n)}
	w := m.NewWorkspace(n)
	for b.Loop() {
		w.Forward(params, batch, Key{1, 2}, true)
		w.Backward(params, grads, nil)
	}
	elements := n * m.InputLen()
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*elements), "ns/element")
}
