package nn

import (
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// The tables below map the names in a job file to their implementations. The exported lists, the validation of job files and the
// test tables are derived from them. To add an entry, put its code in a new file and add a line here;
// docs/design/extending.md lists the other steps.

// layerKinds maps each kind of layer to a function that returns it with its defaults. Required fields (units, kind) hold a value
// that Validate rejects.
var layerKinds = map[string]func() LayerSpec{
	"activation":                   func() LayerSpec { return NewActivation("") },
	"add":                          func() LayerSpec { return &Add{} },
	"average":                      func() LayerSpec { return &Average{} },
	"average_pooling1d":            func() LayerSpec { return NewAveragePooling1D(2) },
	"average_pooling2d":            func() LayerSpec { return NewAveragePooling2D(Pair{2, 2}) },
	"batch_normalization":          func() LayerSpec { return NewBatchNormalization() },
	"bidirectional":                func() LayerSpec { return NewBidirectional(nil) },
	"block":                        func() LayerSpec { return NewBlock() },
	"causal_conv1d":                func() LayerSpec { return NewCausalConv1D(0) },
	"concat":                       func() LayerSpec { return NewConcat() },
	"conv1d":                       func() LayerSpec { return NewConv1D(0, 0, "linear") },
	"conv2d":                       func() LayerSpec { return NewConv2D(0, Pair{}, "linear") },
	"conv2d_transpose":             func() LayerSpec { return NewConv2DTranspose(0, Pair{}, "linear") },
	"cropping1d":                   func() LayerSpec { return &Cropping1D{Cropping: Border{1, 1}} },
	"cropping2d":                   func() LayerSpec { return &Cropping2D{} },
	"dense":                        func() LayerSpec { return NewDense(0, "linear") },
	"depthwise_conv2d":             func() LayerSpec { return NewDepthwiseConv2D(Pair{}, "linear") },
	"dot_product_attention":        func() LayerSpec { return &DotProductAttention{} },
	"dropout":                      func() LayerSpec { return NewDropout(0.5) },
	"embedding":                    func() LayerSpec { return NewEmbedding(0, 0) },
	"flatten":                      func() LayerSpec { return NewFlatten() },
	"gated_delta_rule":             func() LayerSpec { return &GatedDeltaRule{} },
	"global_average_pooling1d":     func() LayerSpec { return &GlobalAveragePooling1D{} },
	"global_average_pooling2d":     func() LayerSpec { return &GlobalAveragePooling2D{} },
	"global_max_pooling1d":         func() LayerSpec { return &GlobalMaxPooling1D{} },
	"global_max_pooling2d":         func() LayerSpec { return &GlobalMaxPooling2D{} },
	"gru":                          func() LayerSpec { return NewGRU(0) },
	"layer_normalization":          func() LayerSpec { return NewLayerNormalization() },
	"layer_scale":                  func() LayerSpec { return NewLayerScale() },
	"leaky_relu":                   func() LayerSpec { return NewLeakyReLU() },
	"lstm":                         func() LayerSpec { return NewLSTM(0) },
	"max_pooling1d":                func() LayerSpec { return NewMaxPooling1D(2) },
	"max_pooling2d":                func() LayerSpec { return NewMaxPooling2D(Pair{2, 2}) },
	"maximum":                      func() LayerSpec { return &Maximum{} },
	"multi_head_attention":         func() LayerSpec { return NewMultiHeadAttention(0, 0) },
	"multiply":                     func() LayerSpec { return &Multiply{} },
	"normalization":                func() LayerSpec { return &Normalization{} },
	"numeric_embedding":            func() LayerSpec { return NewNumericEmbedding() },
	"patch_position_embedding":     func() LayerSpec { return NewPatchPositionEmbedding() },
	"permute":                      func() LayerSpec { return &Permute{} },
	"position_embedding":           func() LayerSpec { return NewPositionEmbedding(0) },
	"prelu":                        func() LayerSpec { return NewPReLU() },
	"projection":                   func() LayerSpec { return NewProjection() },
	"relative_position_bias":       func() LayerSpec { return NewRelativePositionBias(0) },
	"repeat_vector":                func() LayerSpec { return &RepeatVector{} },
	"rescaling":                    func() LayerSpec { return &Rescaling{Offset: Numbers{0}} },
	"reshape":                      func() LayerSpec { return NewReshape() },
	"residual":                     func() LayerSpec { return NewResidual() },
	"rms_normalization":            func() LayerSpec { return NewRMSNormalization() },
	"rotary_embedding":             func() LayerSpec { return &RotaryEmbedding{MaxWavelength: 10000} },
	"separable_conv1d":             func() LayerSpec { return NewSeparableConv1D(0, 0, "linear") },
	"separable_conv2d":             func() LayerSpec { return NewSeparableConv2D(0, Pair{}, "linear") },
	"shared":                       func() LayerSpec { return &Shared{} },
	"simple_rnn":                   func() LayerSpec { return NewSimpleRNN(0) },
	"sine_position_encoding":       func() LayerSpec { return &SinePositionEncoding{MaxWavelength: 10000} },
	"slice":                        func() LayerSpec { return &Slice{} },
	"spatial_dropout1d":            func() LayerSpec { return &SpatialDropout1D{Rate: 0.5} },
	"spatial_dropout2d":            func() LayerSpec { return &SpatialDropout2D{Rate: 0.5} },
	"subtract":                     func() LayerSpec { return &Subtract{} },
	"token_and_position_embedding": func() LayerSpec { return NewTokenAndPositionEmbedding(0, 0, 0) },
	"token_pooling":                func() LayerSpec { return NewTokenPooling("first") },
	"transformer_decoder":          func() LayerSpec { return NewTransformerDecoder(0, 0) },
	"transformer_encoder":          func() LayerSpec { return NewTransformerEncoder(0, 0) },
	"up_sampling1d":                func() LayerSpec { return &UpSampling1D{Size: 2} },
	"up_sampling2d":                func() LayerSpec { return NewUpSampling2D(Pair{2, 2}) },
	"zero_padding1d":               func() LayerSpec { return &ZeroPadding1D{Padding: Border{1, 1}} },
	"zero_padding2d":               func() LayerSpec { return &ZeroPadding2D{Padding: Borders{{1, 1}, {1, 1}}} },
}

// activations are the activation functions.
var activations = map[string]activation{
	"elu":          byOutput(kernel.ELU, kernel.ELUGrad),                 // exponential linear unit: x if x > 0, else e^x - 1
	"exponential":  byOutput(kernel.Exp, kernel.Multiply),                // e^x
	"gelu":         byInput(kernel.GELU32, kernel.GELU32Grad),            // Gaussian error linear unit: x·Φ(x), computed with the error function rather than the tanh approximation
	"gelu_tanh":    byInput(kernel.GELUTanh, kernel.GELUTanhGrad),        // the tanh approximation of gelu, as in GPT-2: x/2·(1 + tanh(√(2/π)·(x + 0.044715·x³)))
	"hard_sigmoid": byOutput(kernel.HardSigmoid, kernel.HardSigmoidGrad), // (x + 3)/6, clipped to [0, 1]
	"hard_swish":   byInput(kernel.HardSwish, kernel.HardSwishGrad),      // x·hard_sigmoid(x), called hard_silu in Keras
	"leaky_relu":   leaky(0.2),                                           // x if x > 0, else 0.2·x
	"linear":       {},                                                   // the identity: no activation
	"relu":         byOutput(kernel.ReLU, kernel.ReLUGrad),               // rectified linear unit: max(x, 0)
	"relu6":        byOutput(kernel.ReLU6, kernel.ReLU6Grad),             // min(max(x, 0), 6)
	"sigmoid":      byOutput(kernel.Sigmoid, kernel.SigmoidGrad),         // 1/(1 + e^-x)
	"soft_clip":    byInput(kernel.SoftClip, kernel.SoftClipGrad),        // x/√(1 + (x/3)²), which limits outliers to ±3
	"softmax":      {add: addSoftmax},                                    // e^x divided by its sum over the last axis, which gives class probabilities
	"softplus":     byOutput(kernel.Softplus, kernel.SoftplusGrad),       // log(1 + e^x)
	"swish":        byInput(kernel.Swish32, kernel.Swish32Grad),          // x/(1 + e^-x), also called SiLU
	"tanh":         byOutput(kernel.Tanh, kernel.TanhGrad),               // hyperbolic tangent
}

// losses are the losses. See lossKind for their fields.
var losses = map[string]lossKind{
	binaryCE:      {"sigmoid", BinaryLabels, newBinaryCrossEntropy},
	categoricalCE: {"softmax", OneHotLabels, newCrossEntropy},
	cosineSquared: {"", CosineLabels, nil},
	ranking:       {"", RankingLabels, nil},
	huber:         {"", NumericLabels, func(op, float64) loss { return huberLoss{} }},
	meanAbsolute:  {"", NumericLabels, func(op, float64) loss { return absoluteError{} }},
	meanSquared:   {"", NumericLabels, func(op, float64) loss { return squaredError{} }},
	sparseCE:      {"softmax", ClassLabels, newSparseCrossEntropy},
}

// metrics are the metrics. See metricKind for their fields.
var metrics = map[string]metricKind{
	accuracy:        {true, nil, func(h *head) Metric { return mean(h.accuracy()) }},
	auc:             {true, wantProbabilities, (*head).auc},
	binaryAccuracy:  {true, wantEqualLengths, func(h *head) Metric { return mean(h.decision.binaryHits) }},
	oneHotAccuracy:  {true, wantEqualLengths, func(*head) Metric { return mean(categoricalHit) }},
	confusion:       {false, wantClasses, confusionMatrix},
	f1Score:         {true, wantTwoClasses, func(h *head) Metric { return h.ofPositives(f1Of, true) }},
	f1Macro:         {true, wantSeveralOutputs, func(h *head) Metric { return h.f1(h.countedClasses(), false) }},
	f1Micro:         {true, wantSeveralOutputs, func(h *head) Metric { return h.f1(1, false) }},
	f1Weighted:      {true, wantSeveralOutputs, func(h *head) Metric { return h.f1(h.countedClasses(), true) }},
	meanAbsolute:    {false, wantTargets, func(h *head) Metric { return absoluteErrors.orMean(h, absoluteError{}) }},
	meanPercentage:  {false, wantUnmaskedTargets, relativeErrors.on},
	meanSquared:     {false, wantTargets, func(h *head) Metric { return squaredErrors.orMean(h, squaredError{}) }},
	perplexity:      {false, wantClassIndices, func(h *head) Metric { return counted(2, perplexityCounter{h.keras}) }},
	prAUC:           {true, wantProbabilities, func(h *head) Metric { return h.curve(averagePrecision) }},
	precision:       {true, wantProbabilities, func(h *head) Metric { return h.ofPositives(precisionOf, false) }},
	precisionMacro:  {true, wantSeveralOutputs, func(h *head) Metric { return h.macro(precisionOf) }},
	r2Score:         {true, wantUnmaskedTargets, determination.on},
	recall:          {true, wantProbabilities, func(h *head) Metric { return h.ofPositives(recallOf, false) }},
	recallMacro:     {true, wantSeveralOutputs, func(h *head) Metric { return h.macro(recallOf) }},
	rootMeanSquared: {false, wantUnmaskedTargets, rootOfSquared.on},
	sparseTopK:      {true, wantClassIndices, func(h *head) Metric { return mean(h.sparseTopHit) }},
	topK:            {true, wantEqualLengths, func(h *head) Metric { return mean(h.topHit) }},
}

// initializers are the weight initializers other than constant(VALUE).
var initializers = map[string]initializer{
	"glorot_normal":  scaled(truncatedNormal, glorot), // truncated normal distribution with variance 2/(fan_in + fan_out)
	"glorot_uniform": scaled(uniform, glorot),         // uniform distribution with variance 2/(fan_in + fan_out)
	"he_normal":      scaled(truncatedNormal, he),     // truncated normal distribution with variance 2/fan_in
	"he_uniform":     scaled(uniform, he),             // uniform distribution with variance 2/fan_in
	"lecun_normal":   scaled(truncatedNormal, lecun),  // truncated normal distribution with variance 1/fan_in
	"lecun_uniform":  scaled(uniform, lecun),          // uniform distribution with variance 1/fan_in
	"ones":           constant(1),                     // all ones
	"orthogonal":     serial(orthogonal),              // random orthogonal matrix
	"uniform":        scaled(uniform, smallVariance),  // uniform distribution in [-0.05, 0.05)
	"zeros":          constant(0),                     // all zeros
}

// LayerKinds returns the layer kinds that [NewLayerSpec] accepts.
func LayerKinds() []string { return slices.Sorted(maps.Keys(layerKinds)) }

// Activations returns the names of the activation functions.
func Activations() []string { return slices.Sorted(maps.Keys(activations)) }

// Losses returns the names of the losses.
func Losses() []string { return slices.Sorted(maps.Keys(losses)) }

// Regression reports whether loss is a regression loss.
func Regression(loss string) bool {
	kind, ok := losses[loss]
	return ok && kind.labels == NumericLabels
}

// UnitsOf returns the power of the target's unit in which a metric is measured: 2 for a squared error.
func UnitsOf(metric string) int {
	switch metric {
	case meanAbsolute, rootMeanSquared:
		return 1
	case meanSquared:
		return 2
	}
	return 0
}

// Metrics returns the names of the metrics.
func Metrics() []string { return slices.Sorted(maps.Keys(metrics)) }

// Initializers returns the names of the weight initializers, other than constant(VALUE).
func Initializers() []string { return slices.Sorted(maps.Keys(initializers)) }

// ConfusionMatrix is the confusion matrix: the number of samples for each pair of true and predicted class. It is computed only in
// evaluation.
const ConfusionMatrix = "confusion_matrix"

// The names of losses and metrics, as a job file writes them. Their comments are the
// descriptions in docs/reference/job-file.md.
const (
	sparseCE        = "sparse_categorical_crossentropy"   // the cross-entropy for integer class labels; the last activation must be softmax
	categoricalCE   = "categorical_crossentropy"          // the cross-entropy for one-hot labels or probability distributions; the last activation must be softmax
	binaryCE        = "binary_crossentropy"               // the cross-entropy for binary (0 or 1) labels; the last activation must be sigmoid
	meanSquared     = "mean_squared_error"                // mean of the squared errors over the outputs
	meanAbsolute    = "mean_absolute_error"               // mean of the absolute errors over the outputs
	huber           = "huber"                             // Huber loss with δ = 1: half the squared error if the absolute error is at most 1, and the absolute error minus 1/2 otherwise
	ranking         = "multiple_negatives_ranking"        // for pairs: the cross-entropy of finding a query's document among those of its microbatch, by 20 times the cosine
	cosineSquared   = "cosine_squared_error"              // for pairs with a score: the squared difference between the cosine of their embeddings and the score
	accuracy        = "accuracy"                          // fraction of correctly classified samples; equivalent to binary_accuracy if the model has one output unit or the loss is binary_crossentropy
	binaryAccuracy  = "binary_accuracy"                   // fraction of outputs that match their label at a threshold of 0.5
	oneHotAccuracy  = "categorical_accuracy"              // fraction of outputs with the argmax of their label
	topK            = "top_k_categorical_accuracy"        // the top-5 accuracy for one-hot labels
	sparseTopK      = "sparse_top_k_categorical_accuracy" // the top-5 accuracy for integer class labels
	auc             = "auc"                               // area under the ROC curve: roc_auc_score in scikit-learn
	prAUC           = "pr_auc"                            // area under the precision-recall curve: average_precision_score in scikit-learn
	meanPercentage  = "mean_absolute_percentage_error"    // mean of the absolute errors divided by the absolute targets; a fraction, as in scikit-learn, so 0.05 means 5%
	rootMeanSquared = "root_mean_squared_error"           // square root of the mean squared error
	r2Score         = "r2_score"                          // coefficient of determination R²: 1 for a perfect model, and 0 for predicting the mean
	confusion       = ConfusionMatrix
	f1Score         = "f1_score"          // harmonic mean of precision and recall, for two classes
	f1Macro         = "f1_score_macro"    // unweighted mean of the per-class F1 scores: F1Score(average="macro") in Keras
	f1Micro         = "f1_score_micro"    // F1 score over all outputs: F1Score(average="micro") in Keras
	f1Weighted      = "f1_score_weighted" // mean of the per-class F1 scores, weighted by support: F1Score(average="weighted") in Keras
	perplexity      = "perplexity"        // exponential of the mean cross-entropy, without label smoothing
	precision       = "precision"         // fraction of the predicted positives that are true positives
	precisionMacro  = "precision_macro"   // unweighted mean of the per-class precisions, as in scikit-learn
	recall          = "recall"            // fraction of the positive labels that are predicted as positive
	recallMacro     = "recall_macro"      // unweighted mean of the per-class recalls, as in scikit-learn
)
