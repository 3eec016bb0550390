package nn

import (
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// The tables below are the vocabulary of a job file: what it can name, and the code behind
// each name. Lists, checks of job files and the tables of tests come from them. To add an
// entry, write its code in a file of its own and add a line here; docs/guides/adding-a-layer.md
// says what else belongs to it.

// layerKinds has a function for each kind of layer that returns it with its defaults.
// Fields without a default (units, kind) hold a value that Validate refuses.
var layerKinds = map[string]func() LayerSpec{
	"activation":                   func() LayerSpec { return NewActivation("") },
	"add":                          func() LayerSpec { return &Add{} },
	"average":                      func() LayerSpec { return &Average{} },
	"average_pooling1d":            func() LayerSpec { return NewAveragePooling1D(2) },
	"average_pooling2d":            func() LayerSpec { return NewAveragePooling2D(Pair{2, 2}) },
	"batch_normalization":          func() LayerSpec { return NewBatchNormalization() },
	"bidirectional":                func() LayerSpec { return NewBidirectional(nil) },
	"concat":                       func() LayerSpec { return NewConcat() },
	"conv1d":                       func() LayerSpec { return NewConv1D(0, 0, "linear") },
	"conv2d":                       func() LayerSpec { return NewConv2D(0, Pair{}, "linear") },
	"conv2d_transpose":             func() LayerSpec { return NewConv2DTranspose(0, Pair{}, "linear") },
	"cropping1d":                   func() LayerSpec { return &Cropping1D{Cropping: Border{1, 1}} },
	"cropping2d":                   func() LayerSpec { return &Cropping2D{} },
	"dense":                        func() LayerSpec { return NewDense(0, "linear") },
	"depthwise_conv2d":             func() LayerSpec { return NewDepthwiseConv2D(Pair{}, "linear") },
	"dropout":                      func() LayerSpec { return NewDropout(0.5) },
	"embedding":                    func() LayerSpec { return NewEmbedding(0, 0) },
	"flatten":                      func() LayerSpec { return NewFlatten() },
	"global_average_pooling1d":     func() LayerSpec { return &GlobalAveragePooling1D{} },
	"global_average_pooling2d":     func() LayerSpec { return &GlobalAveragePooling2D{} },
	"global_max_pooling1d":         func() LayerSpec { return &GlobalMaxPooling1D{} },
	"global_max_pooling2d":         func() LayerSpec { return &GlobalMaxPooling2D{} },
	"gru":                          func() LayerSpec { return NewGRU(0) },
	"layer_normalization":          func() LayerSpec { return NewLayerNormalization() },
	"leaky_relu":                   func() LayerSpec { return NewLeakyReLU() },
	"lstm":                         func() LayerSpec { return NewLSTM(0) },
	"max_pooling1d":                func() LayerSpec { return NewMaxPooling1D(2) },
	"max_pooling2d":                func() LayerSpec { return NewMaxPooling2D(Pair{2, 2}) },
	"maximum":                      func() LayerSpec { return &Maximum{} },
	"multi_head_attention":         func() LayerSpec { return NewMultiHeadAttention(0, 0) },
	"multiply":                     func() LayerSpec { return &Multiply{} },
	"normalization":                func() LayerSpec { return &Normalization{} },
	"permute":                      func() LayerSpec { return &Permute{} },
	"position_embedding":           func() LayerSpec { return NewPositionEmbedding(0) },
	"prelu":                        func() LayerSpec { return NewPReLU() },
	"repeat_vector":                func() LayerSpec { return &RepeatVector{} },
	"rescaling":                    func() LayerSpec { return &Rescaling{Offset: Numbers{0}} },
	"reshape":                      func() LayerSpec { return NewReshape() },
	"residual":                     func() LayerSpec { return NewResidual() },
	"rms_normalization":            func() LayerSpec { return NewRMSNormalization() },
	"separable_conv1d":             func() LayerSpec { return NewSeparableConv1D(0, 0, "linear") },
	"separable_conv2d":             func() LayerSpec { return NewSeparableConv2D(0, Pair{}, "linear") },
	"shared":                       func() LayerSpec { return &Shared{} },
	"sine_position_encoding":       func() LayerSpec { return &SinePositionEncoding{MaxWavelength: 10000} },
	"spatial_dropout2d":            func() LayerSpec { return &SpatialDropout2D{Rate: 0.5} },
	"subtract":                     func() LayerSpec { return &Subtract{} },
	"token_and_position_embedding": func() LayerSpec { return NewTokenAndPositionEmbedding(0, 0, 0) },
	"transformer_decoder":          func() LayerSpec { return NewTransformerDecoder(0, 0) },
	"transformer_encoder":          func() LayerSpec { return NewTransformerEncoder(0, 0) },
	"up_sampling1d":                func() LayerSpec { return &UpSampling1D{Size: 2} },
	"up_sampling2d":                func() LayerSpec { return NewUpSampling2D(Pair{2, 2}) },
	"zero_padding1d":               func() LayerSpec { return &ZeroPadding1D{Padding: Border{1, 1}} },
	"zero_padding2d":               func() LayerSpec { return &ZeroPadding2D{Padding: Borders{{1, 1}, {1, 1}}} },
}

// activations are the activation functions.
var activations = map[string]activation{
	"elu":          byOutput(kernel.ELU, kernel.ELUGrad),                 // x above 0, e^x - 1 below
	"exponential":  byOutput(kernel.Exp, kernel.Multiply),                // e^x
	"gelu":         byInput(kernel.GELU, kernel.GELUGrad),                // x·Φ(x) by the error function, not its approximation by tanh
	"hard_sigmoid": byOutput(kernel.HardSigmoid, kernel.HardSigmoidGrad), // (x + 3)/6 between 0 and 1
	"hard_swish":   byInput(kernel.HardSwish, kernel.HardSwishGrad),      // x·hard_sigmoid(x), called hard_silu in Keras
	"leaky_relu":   leaky(0.2),                                           // x above 0, 0.2·x below
	"linear":       {},                                                   // x, which is no activation
	"relu":         byOutput(kernel.ReLU, kernel.ReLUGrad),               // x above 0, 0 below
	"relu6":        byOutput(kernel.ReLU6, kernel.ReLU6Grad),             // x between 0 and 6, else the nearer of them
	"sigmoid":      byOutput(kernel.Sigmoid, kernel.SigmoidGrad),         // 1/(1 + e^-x)
	"softmax":      {add: addSoftmax},                                    // e^x divided by its sum over the last axis: probabilities of classes
	"softplus":     byOutput(kernel.Softplus, kernel.SoftplusGrad),       // the logarithm of 1 + e^x
	"swish":        byInput(kernel.Swish, kernel.SwishGrad),              // x/(1 + e^-x), also called SiLU
	"tanh":         byOutput(kernel.Tanh, kernel.TanhGrad),               // the hyperbolic tangent
}

// losses are the losses. See lossKind for their fields.
var losses = map[string]lossKind{
	binaryCE:      {"sigmoid", probabilities, newBinaryCrossEntropy},
	categoricalCE: {"softmax", distribution, newCrossEntropy},
	huber:         {"", numbers, func(op, float64) loss { return huberLoss{} }},
	meanAbsolute:  {"", numbers, func(op, float64) loss { return absoluteError{} }},
	meanSquared:   {"", numbers, func(op, float64) loss { return squaredError{} }},
	sparseCE:      {"softmax", classNumber, newSparseCrossEntropy},
}

// metrics are the metrics. See metricKind for their fields.
var metrics = map[string]metricKind{
	accuracy:       {true, nil, func(h *head) Metric { return mean(h.accuracy()) }},
	auc:            {true, wantProbabilities, func(h *head) Metric { return counted(2*aucBuckets, rocCurve{h.labels()}) }},
	binaryAccuracy: {true, wantEqualLengths, func(*head) Metric { return mean(binaryHits) }},
	confusion:      {false, wantClasses, confusionMatrix},
	f1Score:        {true, wantOneOutput, func(h *head) Metric { return h.f1(1, false) }},
	f1Macro:        {true, wantSeveralOutputs, func(h *head) Metric { return h.f1(h.output, false) }},
	f1Micro:        {true, wantSeveralOutputs, func(h *head) Metric { return h.f1(1, false) }},
	f1Weighted:     {true, wantSeveralOutputs, func(h *head) Metric { return h.f1(h.output, true) }},
	meanAbsolute:   {false, wantEqualLengths, func(*head) Metric { return mean(absoluteError{}.metric) }},
	meanSquared:    {false, wantEqualLengths, func(*head) Metric { return mean(squaredError{}.metric) }},
	perplexity:     {false, wantClassNumbers, func(*head) Metric { return counted(2, surprise{}) }},
	precision:      {true, wantProbabilities, func(h *head) Metric { return h.quotients(1, false, precisionOf) }},
	precisionMacro: {true, wantSeveralOutputs, func(h *head) Metric { return h.quotients(h.output, h.softmaxed(), precisionOf) }},
	recall:         {true, wantProbabilities, func(h *head) Metric { return h.quotients(1, false, recallOf) }},
	recallMacro:    {true, wantSeveralOutputs, func(h *head) Metric { return h.quotients(h.output, h.softmaxed(), recallOf) }},
	sparseTopK:     {true, wantClassNumbers, func(*head) Metric { return mean(sparseTopHit) }},
	topK:           {true, wantEqualLengths, func(*head) Metric { return mean(topHit) }},
}

// initializers are the ways a tensor can start, besides constant(VALUE).
var initializers = map[string]initializer{
	"glorot_normal":  scaled(truncatedNormal, glorot), // truncated normal distribution of variance 2/(inputs + outputs)
	"glorot_uniform": scaled(uniform, glorot),         // uniform distribution of variance 2/(inputs + outputs)
	"he_normal":      scaled(truncatedNormal, he),     // truncated normal distribution of variance 2/inputs
	"he_uniform":     scaled(uniform, he),             // uniform distribution of variance 2/inputs
	"lecun_normal":   scaled(truncatedNormal, lecun),  // truncated normal distribution of variance 1/inputs
	"lecun_uniform":  scaled(uniform, lecun),          // uniform distribution of variance 1/inputs
	"ones":           constant(1),                     // all 1
	"orthogonal":     atOnce(orthogonal),              // random orthogonal matrix
	"uniform":        scaled(uniform, slight),         // uniform distribution in [-0.05, 0.05)
	"zeros":          constant(0),                     // all 0
}

// LayerKinds lists the kinds that [NewLayerSpec] knows.
func LayerKinds() []string { return slices.Sorted(maps.Keys(layerKinds)) }

// Activations lists the activation functions.
func Activations() []string { return slices.Sorted(maps.Keys(activations)) }

// Losses lists the losses.
func Losses() []string { return slices.Sorted(maps.Keys(losses)) }

// Regression reports whether a loss is for numbers, not for classes.
func Regression(loss string) bool {
	kind, ok := losses[loss]
	return ok && kind.labels == numbers
}

// UnitsOf returns how many times the value of a metric has the unit of the labels: 2 for a squared error.
func UnitsOf(metric string) int {
	switch metric {
	case meanAbsolute:
		return 1
	case meanSquared:
		return 2
	}
	return 0
}

// Metrics lists the metrics.
func Metrics() []string { return slices.Sorted(maps.Keys(metrics)) }

// Initializers lists the ways a tensor can start, besides constant(VALUE).
func Initializers() []string { return slices.Sorted(maps.Keys(initializers)) }

// ConfusionMatrix is the metric that is not a number: how often each class was
// predicted for samples of each class. It is computed in evaluations only.
const ConfusionMatrix = "confusion_matrix"

// The names of losses and metrics, as a job file writes them. Their comments are the
// descriptions in docs/reference/job-file.md.
const (
	sparseCE       = "sparse_categorical_crossentropy"   // for class numbers as labels; the last activation is softmax
	categoricalCE  = "categorical_crossentropy"          // for one-hot labels or distributions; the last activation is softmax
	binaryCE       = "binary_crossentropy"               // for labels of 0 and 1; the last activation is sigmoid
	meanSquared    = "mean_squared_error"                // mean over outputs of the squared difference to the label
	meanAbsolute   = "mean_absolute_error"               // mean over outputs of the absolute difference to the label
	huber          = "huber"                             // half the squared difference up to 1, the absolute difference less 1/2 beyond
	accuracy       = "accuracy"                          // share of samples whose class is predicted; with one output or binary_crossentropy, as binary_accuracy
	binaryAccuracy = "binary_accuracy"                   // share of outputs that lie on the same side of 0.5 as the label
	topK           = "top_k_categorical_accuracy"        // share of samples whose class is among the 5 greatest outputs, for one-hot labels
	sparseTopK     = "sparse_top_k_categorical_accuracy" // share of samples whose class is among the 5 greatest outputs, for class numbers
	auc            = "auc"                               // area under the ROC curve, by 200 thresholds over all outputs
	confusion      = ConfusionMatrix
	f1Score        = "f1_score"          // harmonic mean of precision and recall, for one output: F1Score(threshold=0.5) in Keras
	f1Macro        = "f1_score_macro"    // mean of the classes' F1 scores: F1Score(average="macro") in Keras
	f1Micro        = "f1_score_micro"    // F1 score over all outputs: F1Score(average="micro") in Keras
	f1Weighted     = "f1_score_weighted" // mean of the classes' F1 scores by their number of samples: F1Score(average="weighted") in Keras
	perplexity     = "perplexity"        // e to the power of the mean cross-entropy, without label smoothing: how many classes a label is as hard to guess among
	precision      = "precision"         // share of the outputs above 0.5 whose label is positive
	precisionMacro = "precision_macro"   // mean of the classes' precisions, as in scikit-learn
	recall         = "recall"            // share of the positive labels whose output is above 0.5
	recallMacro    = "recall_macro"      // mean of the classes' recalls, as in scikit-learn
)
