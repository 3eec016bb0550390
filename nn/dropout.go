package nn

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Dropout randomly sets a fraction of its input elements to 0 during training, and scales the remaining elements by 1/(1 - Rate).
// During evaluation and inference, the layer returns its input unchanged.
type Dropout struct {
	Rate  float64 `yaml:"rate" json:"rate"` // fraction of the inputs to drop, in [0, 1)
	Place `yaml:",inline"`
}

// SpatialDropout1D is a variant of [Dropout] for sequences that drops entire channels instead of individual elements.
// All timesteps of a sample lose the same channels. The layer keeps a padding mask.
type SpatialDropout1D struct {
	Rate  float64 `yaml:"rate" json:"rate"` // fraction of the channels to drop, in [0, 1)
	Place `yaml:",inline"`
}

// SpatialDropout2D is a variant of [Dropout] that drops entire channels (feature maps) instead of individual elements.
type SpatialDropout2D struct {
	Rate  float64 `yaml:"rate" json:"rate"` // fraction of the channels to drop, in [0, 1)
	Place `yaml:",inline"`
}

// NewDropout returns a dropout layer.
func NewDropout(rate float64) *Dropout { return &Dropout{Rate: rate} }

func (*Dropout) Kind() string          { return "dropout" }
func (*SpatialDropout1D) Kind() string { return "spatial_dropout1d" }
func (*SpatialDropout2D) Kind() string { return "spatial_dropout2d" }

// Validate implements [LayerSpec].
func (d *Dropout) Validate() error { return checkFraction("rate", d.Rate) }

// Validate implements [LayerSpec].
func (d *SpatialDropout1D) Validate() error { return checkFraction("rate", d.Rate) }

// Validate implements [LayerSpec].
func (d *SpatialDropout2D) Validate() error { return checkFraction("rate", d.Rate) }

func (d *Dropout) add(b *builder) error {
	if d.Rate == 0 {
		return nil
	}
	b.deterministic = false
	p := newDropout(d.Rate, b.width, b.draw())
	p.time = b.time()
	return b.push(operation{plan: p, name: "dropout", packed: true})
}

func (d *SpatialDropout1D) add(b *builder) error { return b.dropChannels(d.Kind(), 1, d.Rate) }
func (d *SpatialDropout2D) add(b *builder) error { return b.dropChannels(d.Kind(), 2, d.Rate) }

// dropChannels appends spatial dropout for samples that have the given number of axes before their channels.
func (b *builder) dropChannels(name string, axes int, rate float64) error {
	_, _, c, err := b.image(axes)
	if err != nil || rate == 0 {
		return err
	}
	b.deterministic = false
	p := spatialDropout{dropout: newDropout(rate, c, b.draw()), width: b.width, time: b.time()}
	return b.push(operation{plan: p, name: name, packed: axes == 1})
}

// dropout is y = x·mask in training, where mask is 0 with probability rate and
// 1/(1-rate) otherwise (inverted dropout: Srivastava et al., JMLR 15, section
// 10), and y = x in evaluation. Backward computes the same random numbers again;
// only layers that use a mask more than twice keep it.
type dropout struct {
	width     int
	time      timeAxis
	layer     uint64  // coordinate of its random numbers, see builder.draw
	threshold uint32  // of 2^24: an element whose random number is below it is dropped
	scale     float32 // 1/(1-rate)

	streams []rng.Stream // [n] of the samples of the last forward
	mask    []float32
	active  bool // the last forward pass was in training mode
}

func newDropout(rate float64, width int, layer uint64) dropout {
	return dropout{
		width:     width,
		time:      timeAxis{-1, 1},
		layer:     layer,
		threshold: uint32(math.Floor(float64(rate*(1<<24)) + 0.5)),
		scale:     float32(1 / (1 - rate)),
	}
}

func (d dropout) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * d.width)
	d.streams = mem.streams(maxBatch)
	return &d
}

func (d *dropout) forward(w *Workspace, x []float32) []float32 {
	d.active = w.train
	if !d.active {
		return x
	}
	d.seed(w)
	y := w.output(len(x))
	d.drop(w, y, x)
	return y
}

func (d *dropout) backward(w *Workspace, dy []float32) []float32 {
	if d.active {
		d.drop(w, dy, dy)
	}
	return dy
}

// seed sets the streams for the current batch.
func (d *dropout) seed(w *Workspace) {
	for i := range w.n {
		d.streams[i] = d.stream(w, i)
	}
}

// stream returns the random stream of sample i.
func (d *dropout) stream(w *Workspace, i int) rng.Stream {
	return rng.New(w.key.Seed, rng.Dropout, w.key.Step, w.ids[i], d.layer)
}

// drop applies dropout to every sample: the upper 24 bits of word j of its stream decide
// about element j. A dropped NaN stays NaN, so that it is not hidden.
func (d *dropout) drop(w *Workspace, dst, x []float32) {
	const random = 4 // passes that the random numbers cost
	divide(w, w.scratch.Dynamic(random*kernel.PassCost(len(x))), w.n, d, dst, x, func(d *dropout, p part) {
		width := d.width / d.time.steps
		for i := p.lo; i < p.hi; i++ {
			steps, _ := d.time.stored(p.w, i)
			kernel.DropFrom(d.time.sample(p.w, p.dst, i, width), d.time.sample(p.w, p.src, i, width), d.streams[i], steps.lo*width, d.threshold, d.scale)
		}
	})
}

// fillMask computes the masks of all samples, [n, width].
func (d *dropout) fillMask(w *Workspace) {
	mask := d.mask[:w.n*d.width]
	fill(mask, 1)
	for i := range w.n {
		m := row(mask, i, d.width)
		kernel.Drop(m, m, d.stream(w, i), d.threshold, d.scale)
	}
}

// spatialDropout is [dropout] with one mask of the channels for all pixels or timesteps of a
// sample: word j of the sample's stream decides about channel j.
type spatialDropout struct {
	dropout          // of one pixel
	width   int      // values of a sample
	time    timeAxis // of a sample
}

func (d spatialDropout) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * d.width)
	d.mask = mem.take(maxBatch * d.dropout.width)
	return &d
}

func (d *spatialDropout) forward(w *Workspace, x []float32) []float32 {
	d.active = w.train
	if !d.active {
		return x
	}
	d.fillMask(w)
	y := w.output(len(x))
	d.pixels(w, y, x)
	return y
}

func (d *spatialDropout) backward(w *Workspace, dy []float32) []float32 {
	if d.active {
		d.pixels(w, dy, dy)
	}
	return dy
}

// pixels multiplies every pixel by its sample's mask.
func (d *spatialDropout) pixels(w *Workspace, dst, x []float32) {
	pass(w, w.n, d, dst, x, func(d *spatialDropout, p part) {
		width := d.width / d.time.steps
		for i := p.lo; i < p.hi; i++ {
			to, from := d.time.sample(p.w, p.dst, i, width), d.time.sample(p.w, p.src, i, width)
			kernel.MulRows(to, from, row(d.mask, i, d.dropout.width))
		}
	})
}
