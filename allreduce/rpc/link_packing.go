package rpc

import (
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/mem"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/net/packing"
	"github.com/dlnode/dlnode/internal/sys/socket"
)

// Packing selects when large frames are compressed losslessly; see package packing.
type Packing uint8

// The values of Packing.
const (
	PackIfItPays Packing = iota // on links where compression saves more time than it costs
	PackNever
	PackAlways
)

// sampled is the number of large frames after which one is packed as a test, even if packing has not been worthwhile.
const sampled = 64

// packer measures whether packing is worthwhile.
type packer struct {
	mu     sync.Mutex // guards the rest, and is not held while a frame is packed
	frames int        // large frames so far
	speed  float64    // packing speed in bytes per second: the recent maximum, since slower samples are noise
	ratio  float64    // moving average of packed size / plain size; 0 if unknown

	// The same for the Huffman code, which only quantized vectors can have.
	codedTime  float64 // moving average of seconds per plain byte
	codedRatio float64 // 1 if the last frame that was tried could not be coded
}

// packerFor returns the packer for frames of this kind.
func (g *Group) packerFor(f allreduce.Frame) *packer {
	if f.Kind == allreduce.Gather {
		return &g.packers[1]
	}
	return &g.packers[0]
}

// shouldPack decides whether to pack the next large frame for a peer. Within a machine packing takes CPU time from
// sending, so frames are packed only if they have to be encrypted, which takes even longer. On a link that has not been
// measured yet all frames are packed, since the other choice costs more if the link is slow.
//
// speed is that of the link in bytes per second, or 0 if it is unknown.
func (g *Group) shouldPack(l *link, packer *packer) (packs bool, speed float64) {
	switch {
	case g.cfg.Packing != PackIfItPays:
		return g.cfg.Packing == PackAlways, 0
	case l.local && (g.cfg.TLS == nil || l.trusted):
		return false, 0
	case l.local:
		return packer.pays(encryptionSpeed()), encryptionSpeed()
	}
	bytesPerSecond := l.load.rate(l.socket)
	if beta := l.measurement.cost.Beta; beta > 0 && bytesPerSecond == 0 {
		bytesPerSecond = float64(1<<20) / beta.Seconds()
	} else if bytesPerSecond == 0 && g.sameHost(l.rank) {
		return false, 0
	}
	return packer.pays(bytesPerSecond), bytesPerSecond
}

// rateMeter queries the kernel for a link's throughput under load. That can be far below the rate measured on the idle link,
// which allows an initial burst.
type rateMeter struct {
	calls          int
	bytesPerSecond float64 // 0 if unknown
}

// rateEvery is the number of large frames between two queries of the system.
const rateEvery = 16

// rate returns the bytes per second for the next large frame, 0 if they are not known.
func (m *rateMeter) rate(c net.Conn) float64 {
	if m.calls%rateEvery == 0 && c != nil {
		m.bytesPerSecond = socket.DeliveryRate(c)
	}
	m.calls++
	return m.bytesPerSecond
}

// sameHost reports whether a member has the same IP address as this one.
func (g *Group) sameHost(rank int) bool {
	host := func(rank int) string {
		h, _, err := net.SplitHostPort(g.cfg.Addrs[rank])
		if err != nil {
			return "" // not a network address
		}
		return h
	}
	return host(rank) == host(g.cfg.Group.Config.Rank)
}

// pays reports whether to pack the next frame for a link with the given throughput in bytes per second (0 if unknown). It is
// always true until there are measurements, and for one in every sampled frames.
func (p *packer) pays(link float64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ratio == 0 || p.frames%sampled == 0 {
		return true
	}
	return packing.Pays(packing.Speeds{Link: link, Pack: p.speed, Unpack: p.speed}, p.ratio)
}

// count counts a large frame, and returns its number.
func (p *packer) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.frames++
	return p.frames
}

// learn records how long packing took, and the bytes before and after.
func (p *packer) learn(raw, packed float64, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	average(&p.ratio, packed/raw)
	p.speed = max(0.99*p.speed, raw/max(took.Seconds(), 1e-9))
}

// average updates a moving average.
func average(mean *float64, x float64) {
	if *mean == 0 {
		*mean = x
	}
	*mean += (x - *mean) / 8
}

// pack returns the packed form of a frame, and the buffer that its payload is in.
func (p *packer) pack(f allreduce.Frame, how *sharedPacking, coder *packing.Coder) (allreduce.Frame, mem.Buffer) {
	start, plain := time.Now(), plainSize(f)
	if f.Encoding == allreduce.Short {
		long := bulkPool.Get(f.RawSize())
		defer bulkPool.Put(long)
		f = f.Lengthen(*long)
	}
	buf := bulkPool.Get(f.PackedSize())
	packed, ok := p.code(f, plain, how, coder, (*buf)[:0])
	if !ok {
		var err error
		if packed, err = f.Pack((*buf)[:0]); err != nil {
			panic("rpc: " + err.Error())
		}
		p.learn(plain, float64(len(packed.Payload)), time.Since(start))
	}
	*buf = packed.Payload
	return packed, mem.NewBuffer(buf, bulkPool)
}

// plainSize returns the bytes that a frame is sent with if it is not packed. That is what packing has to beat.
func plainSize(f allreduce.Frame) float64 {
	half := bulkPool.Get(len(f.Payload) / 2)
	defer bulkPool.Put(half)
	if f.Shorten(*half) {
		return float64(len(*half))
	}
	return float64(len(f.Payload))
}

// code returns a Raw frame with a Huffman code, if that is possible and worthwhile.
func (p *packer) code(f allreduce.Frame, plain float64, how *sharedPacking, coder *packing.Coder, buf []byte) (coded allreduce.Frame, ok bool) {
	if !p.codingPays(how) {
		return f, false
	}
	start := time.Now()
	coded, ok = f.Code(coder, buf)
	took := max(time.Since(start).Seconds(), 1e-9)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !ok {
		p.codedRatio = 1
		return f, false
	}
	if p.codedRatio == 1 {
		p.codedRatio = 0
	}
	average(&p.codedRatio, float64(len(coded.Payload))/plain)
	average(&p.codedTime, took/plain)
	return coded, true
}

// codingPays reports whether the Huffman code saves more time than plain packing. To keep both measurements current, it
// periodically packs one frame plainly and codes the next.
func (p *packer) codingPays(how *sharedPacking) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch turn := how.nth % sampled; {
	case p.ratio == 0 || turn == 0:
		return false
	case p.codedRatio == 0 || turn == 1:
		return true
	}
	return packing.Pays(packing.Speeds{Link: how.link, Pack: 1 / p.codedTime, Unpack: 2 / p.codedTime}, 1-(p.ratio-p.codedRatio))
}
