package nn

import (
	"math"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Init writes the initial parameters to params, which must have [Model.NumParams] elements. Element i of tensor t depends only on
// (seed, t, i) and on the tensor's shape.
//
// Distributions and scales follow Keras' VarianceScaling: glorot (Glorot and Bengio 2010) has variance 2/(fan_in+fan_out), he (He
// et al. 2015) 2/fan_in, lecun (LeCun et al. 1998) 1/fan_in. Normal distributions are truncated at two standard deviations and
// rescaled to preserve the variance.
func (m *Model) Init(seed uint64, params []float32) {
	for _, draw := range m.InitParts(seed, params, nil) {
		draw()
	}
}

// InitParts returns functions that together are equivalent to Init. They write disjoint elements, so they may run concurrently. If
// skip is not nil, the tensors for which it returns true are left unchanged.
func (m *Model) InitParts(seed uint64, params []float32, skip func(Tensor) bool) (parts []func()) {
	if len(params) != m.params {
		panic("nn: Init: wrong length of the parameter vector")
	}
	for i, t := range m.tensors {
		if skip == nil || !skip(t) {
			parts = append(parts, m.InitTensor(seed, i, t.of(params))...)
		}
	}
	return parts
}

// InitTensor is InitParts for tensor i of [Model.Tensors] alone. dst has the length of that tensor.
func (m *Model) InitTensor(seed uint64, i int, dst []float32) []func() {
	return start(m.starts[i], rng.New(seed, rng.Init, uint64(i), 0, 0), m.tensors[i].Shape, dst)
}

// initializer returns functions that together initialize a tensor, like those of InitParts.
type initializer func(s rng.Stream, shape []int, dst []float32) []func()

func start(name string, s rng.Stream, shape []int, dst []float32) []func() {
	if v, ok := constantOf(name); ok {
		return constant(v)(s, shape, dst)
	}
	if limit, ok := argumentOf("within", name); ok {
		variance := float64(float64(limit)*float64(limit)) / 3
		return scaled(uniform, func(_, _ float64) float64 { return variance })(s, shape, dst)
	}
	switch name {
	case forgetBias:
		return serial(startForgetting)(s, shape, dst)
	case adapterUniform:
		return scaled(uniform, adapterVariance)(s, shape, dst)
	}
	return initializers[name](s, shape, dst)
}

// serial is an initializer that can't be parallelized.
func serial(set func(s rng.Stream, shape []int, dst []float32)) initializer {
	return func(s rng.Stream, shape []int, dst []float32) []func() {
		return []func(){func() { set(s, shape, dst) }}
	}
}

func constant(v float32) initializer {
	return serial(func(_ rng.Stream, _ []int, dst []float32) { fill(dst, v) })
}

// drawLen is the number of elements that one function of InitParts draws at most: a multiple of the words in a block.
const drawLen = 1 << 16

// scaled draws from a distribution whose variance depends on fan-in and fan-out. first is the index of dst's first element in the
// tensor, a multiple of four.
func scaled(draw func(s rng.Stream, variance float64, first int, dst []float32), variance func(in, out float64) float64) initializer {
	return func(s rng.Stream, shape []int, dst []float32) (parts []func()) {
		v := variance(fans(shape))
		for lo := 0; lo < len(dst); lo += drawLen {
			parts = append(parts, func() { draw(s, v, lo, dst[lo:min(lo+drawLen, len(dst))]) })
		}
		return parts
	}
}

func glorot(in, out float64) float64 { return 2 / (in + out) }
func he(in, _ float64) float64       { return 2 / in }
func lecun(in, _ float64) float64    { return 1 / in }

// smallVariance is the variance of the uniform distribution in [-0.05, 0.05).
func smallVariance(_, _ float64) float64 { return float64(0.05*0.05) / 3 }

// adapterUniform initializes the matrix A of a LoRA adapter as PEFT does: uniform in ±1/√fan_in.
const adapterUniform = "adapter_uniform"

func adapterVariance(in, _ float64) float64 { return 1 / (3 * in) }

// forgetBias initializes an LSTM's bias: 1 for the forget gate, 0 for the others (Jozefowicz et al. 2015).
const forgetBias = "unit_forget_bias"

func startForgetting(_ rng.Stream, _ []int, dst []float32) {
	fill(dst, 0)
	fill(dst[len(dst)/4:len(dst)/2], 1)
}

// within returns the name of the uniform distribution in [-limit, limit). Jobs cannot name it.
func within(limit float64) string { return "within(" + strconv.FormatFloat(limit, 'g', -1, 32) + ")" }

// constantOf parses constant(VALUE).
func constantOf(initializer string) (float32, bool) { return argumentOf("constant", initializer) }

// argumentOf parses NAME(VALUE).
func argumentOf(name, initializer string) (float32, bool) {
	text, ok := strings.CutPrefix(initializer, name+"(")
	text, closed := strings.CutSuffix(text, ")")
	v, err := strconv.ParseFloat(text, 32)
	return float32(v), ok && closed && err == nil && !math.IsNaN(v) && !math.IsInf(v, 0)
}

// fans returns fan-in and fan-out as Keras computes them: for a convolution's kernel [height, width, channels, filters], both are
// multiplied by height·width.
func fans(shape []int) (in, out float64) {
	last := len(shape) - 1
	if last == 0 {
		return float64(shape[0]), float64(shape[0])
	}
	field := 1
	for _, d := range shape[:last-1] {
		field *= d
	}
	return float64(field * shape[last-1]), float64(field * shape[last])
}

func fill(dst []float32, v float32) {
	for i := range dst {
		dst[i] = v
	}
}

// uniform draws from [-limit, limit), limit = sqrt(3·variance): element i from
// word i.
func uniform(s rng.Stream, variance float64, first int, dst []float32) {
	limit := math.Sqrt(float64(3 * variance))
	for i := 0; i < len(dst); i += 4 {
		words := s.Block(uint64(first+i) / 4)
		for j := range min(4, len(dst)-i) {
			u := float64(rng.Unit32(words[j]))
			dst[i+j] = float32(limit * (u + u - 1))
		}
	}
}

// truncation is the standard deviation of a standard normal distribution truncated at ±2.
const truncation = 0.87962566103423978

// truncatedNormal draws from a normal distribution truncated at two standard deviations, scaled to the given variance.
func truncatedNormal(s rng.Stream, variance float64, first int, dst []float32) {
	scale := math.Sqrt(variance) / truncation
	for i := range dst {
		dst[i] = float32(scale * standardNormal(s, uint64(first+i)))
	}
}

// standardNormal is draw i of a standard normal distribution truncated at ±2, by rejection sampling: the first value in range
// among the Box-Muller pairs from blocks i, i + 2^40, i + 2·2^40, ... One draw in 22 is rejected.
func standardNormal(s rng.Stream, i uint64) float64 {
	for ; ; i += 1 << 40 {
		b := s.Block(i)
		u := float64(rng.Unit64(uint64(b[0]) | uint64(b[1])<<32))
		v := float64(rng.Unit64(uint64(b[2]) | uint64(b[3])<<32))
		r := math.Sqrt(float64(-2 * fmath.Log(1-u)))
		angle := float64(2 * math.Pi * v)
		for _, z := range [2]float64{float64(r * fmath.Cos(angle)), float64(r * fmath.Sin(angle))} {
			if math.Abs(z) <= 2 {
				return z
			}
		}
	}
}

// orthogonal fills a matrix, whose columns are the tensor's last axis, with random orthonormal columns, or rows if there are fewer
// of them (Saxe et al. 2014). It applies modified Gram-Schmidt in float64 to normally distributed vectors, which equals a QR
// decomposition with a positive diagonal of R. It takes O(min²·max) time in the two dimensions.
func orthogonal(s rng.Stream, shape []int, dst []float32) {
	cols := shape[len(shape)-1]
	rows := len(dst) / cols
	fewer, more := min(rows, cols), max(rows, cols)
	q := make([]float64, fewer*more)
	for i := range q {
		q[i] = normal(s, uint64(i))
	}
	for i := range fewer {
		v := q[i*more : (i+1)*more]
		for k := range i {
			u := q[k*more : (k+1)*more]
			along := dot(u, v)
			for j := range v {
				v[j] -= float64(along * u[j])
			}
		}
		length := math.Sqrt(dot(v, v))
		for j := range v {
			v[j] /= length
			at := i*cols + j
			if rows > cols {
				at = j*cols + i
			}
			dst[at] = float32(v[j])
		}
	}
}

// dot sums products in their order.
func dot(x, y []float64) (sum float64) {
	for i, v := range x {
		sum += float64(v * y[i])
	}
	return sum
}

// normal is draw i of a standard normal distribution: the first value of the Box-Muller pair from block i.
func normal(s rng.Stream, i uint64) float64 {
	b := s.Block(i)
	u := float64(rng.Unit64(uint64(b[0]) | uint64(b[1])<<32))
	v := float64(rng.Unit64(uint64(b[2]) | uint64(b[3])<<32))
	return float64(math.Sqrt(float64(-2*fmath.Log(1-u))) * fmath.Cos(float64(2*math.Pi*v)))
}
