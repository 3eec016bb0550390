package cluster

import (
	"cmp"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"math"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// model describes machines on a switch, and the scale at which this computer stands for them.
type model struct {
	machines int
	cores    int           // of each machine
	gain     float64       // speed of a machine over that of one thread; 0 if unknown, which counts as cores
	slow     float64       // speed of the last machine; that of the others is 1
	link     rate          // of each machine, in each direction
	latency  time.Duration // from one machine to another, one way
	share    float64       // of a CPU, for a node of speed 1; 0 is no scaling: a node is one thread without a quota
	quota    time.Duration // CPU time of a node of speed 1 in each period
	unscaled bool          // set by the flag; see share
	burst    int           // frames that may exceed the rate limit; see realLink for 0
	tls      bool          // the nodes have a secret

	isBeside  bool // a further node measures one machine at the same time: see beside.go
	hasClient bool // the network has a further machine, after the others: see client.go
}

func (m *model) flags(flags *flag.FlagSet) {
	m.link = 1e9
	flags.Var(&m.link, "link", "`rate` of each machine's link, such as 100mbit")
	flags.DurationVar(&m.latency, "latency", 100*time.Microsecond, "latency between two machines, one way")
	flags.IntVar(&m.burst, "burst", 0, "`frames` that a link may send at once (default those of 125 µs, at least 4)")
	m.machineFlags(flags)
}

// machineFlags defines the flags that are not about the links.
func (m *model) machineFlags(flags *flag.FlagSet) {
	flags.IntVar(&m.machines, "machines", 8, "number of machines")
	flags.IntVar(&m.cores, "cores", 8, "cores of each machine")
	const usage = "`speedup` of a machine from its cores (default: measured by cluster and cluster-keras, else -cores)"
	flags.Float64Var(&m.gain, "gain", 0, usage)
	flags.Float64Var(&m.slow, "slow", 1, "speed of the last machine, such as 0.5")
	flags.Float64Var(&m.share, "share", 0, "share of a CPU that stands for a machine (default what leaves a fifth of each CPU free)")
	flags.DurationVar(&m.quota, "quota", 4*time.Millisecond, "CPU time of a node in each period of its quota")
	flags.BoolVar(&m.tls, "tls", true, "encrypt dlnode's traffic, as a cluster with a secret does")
	flags.BoolVar(&m.unscaled, "unscaled", false, "no scale model: a machine is one thread without a quota")
}

// resolve sets the share and checks the flags. The default share leaves a fifth of each CPU to the links and the kernel, however the nodes
// are spread over the CPUs.
func (m *model) resolve() error {
	beside := 0.0 // nodes
	if m.isBeside {
		beside = 1
	}
	if m.unscaled {
		m.share = 0
	} else if m.share == 0 {
		m.share = 0.8 / math.Ceil((float64(m.machines)+beside)/float64(runtime.NumCPU()))
	}
	switch {
	case m.machines < 1 || m.machines > 250:
		return errors.New("-machines must be 1 to 250")
	case m.cores < 1 || m.latency < 0:
		return errors.New("-cores must be at least 1, and -latency at least 0")
	case m.gain < 0:
		return errors.New("-gain must be above 0")
	case m.burst != 0 && m.burst < 4:
		return errors.New("-burst must be at least 4")
	case m.slow <= 0 || m.slow > 1:
		return errors.New("-slow must be above 0 and at most 1")
	case m.share < 0 || m.share > 1 || m.share*(m.speeds()+beside) > float64(runtime.NumCPU()):
		return fmt.Errorf("-share must be at most 1, and the shares of all nodes must fit into %d CPUs", runtime.NumCPU())
	case m.isBeside && m.unscaled && m.machines >= runtime.NumCPU():
		return fmt.Errorf("-beside with -unscaled needs a CPU for each of %d nodes", m.machines+1)
	case float64(m.quota)*m.slow < float64(time.Millisecond):
		return errors.New("-quota must give the slowest node at least 1ms, which is Linux's minimum")
	case !m.scaled() && m.slow != 1:
		return errors.New("-slow needs a quota, which -unscaled turns off")
	case m.scaled() && runtime.GOARCH != "amd64":
		return errors.New("the nodes' clock can be slowed on amd64 only; -unscaled works here")
	}
	return nil
}

func (m model) scaled() bool { return m.share > 0 }

// stretch returns how many times slower than the machines the model is.
func (m model) stretch() float64 {
	if !m.scaled() {
		return 1
	}
	return m.speedup() / m.share
}

// speedup returns how many times as fast as one thread a machine of speed 1 is.
func (m model) speedup() float64 { return cmp.Or(m.gain, float64(m.cores)) }

// copies returns a model of n machines of speed 1, which train apart. If they are fewer than before, each has a larger
// share of this computer, and so they finish sooner.
func (m model) copies(n int) model {
	const most = 0.8 // of a CPU, as in resolve
	m.share = max(m.share, min(most, m.share*float64(m.machines)/float64(n)))
	m.machines, m.slow, m.latency = n, 1, 0
	return m
}

// real returns how long a time of the machines lasts on this computer.
func (m model) real(d time.Duration) time.Duration { return time.Duration(float64(d) * m.stretch()) }

// realLink returns the link of a node on this computer.
//
// Its burst is that of the machines' link, so that TCP's packets are as large as there. Smaller packets would give the
// kernel so much work that the nodes could not use their quotas.
func (m model) realLink() rig.Link {
	bits := float64(m.link) / m.stretch()
	return rig.Link{Rate: bits, Burst: cmp.Or(m.burst, rig.Burst(float64(m.link))), Delay: m.real(m.latency)}
}

func (m model) speed(node int) float64 {
	if node == m.machines-1 {
		return m.slow
	}
	return 1
}

// speeds returns the sum of the machines' speeds.
func (m model) speeds() float64 { return float64(m.machines-1) + m.slow }

// period returns the period of the quotas.
func (m model) period() time.Duration { return time.Duration(float64(m.quota) / m.share) }

// secret returns a new secret for the nodes, or "" without TLS.
func (m model) secret() string {
	if !m.tls {
		return ""
	}
	return rand.Text() + rand.Text()
}

func (m model) encryption() string {
	if m.tls {
		return "dlnode with TLS"
	}
	return "without TLS"
}

func (m model) String() string {
	link := fmt.Sprintf("%v with a latency of %v, %s", m.link, m.latency, m.encryption())
	if !m.scaled() {
		return fmt.Sprintf("%d unscaled nodes of one thread on %s", m.machines, link)
	}
	if m.slow != 1 {
		link += fmt.Sprintf(", one machine at %g of the speed", m.slow)
	}
	const text = "Scale model of %d machines of %d cores, each as fast as %.3g threads, on %s " +
		"(%.3g CPUs a node, so %.3g times slower; the quota's period stands for %.2g ms)"
	period := m.period().Seconds() * 1000 / m.stretch()
	return fmt.Sprintf(text, m.machines, m.cores, m.speedup(), link, m.share, m.stretch(), period)
}

// rate is the speed of a link in bits a second. It is a flag.Value.
type rate float64

func (r *rate) Set(text string) error {
	for unit, bits := range map[string]float64{"mbit": 1e6, "gbit": 1e9} {
		if number, ok := strings.CutSuffix(text, unit); ok {
			if n, err := strconv.ParseFloat(number, 64); err == nil && n > 0 {
				*r = rate(n * bits)
				return nil
			}
		}
	}
	return fmt.Errorf("%q is no rate such as 100mbit or 1gbit", text)
}

func (r rate) String() string {
	if r >= 1e9 {
		return fmt.Sprintf("%g Gbit/s", float64(r)/1e9)
	}
	return fmt.Sprintf("%g Mbit/s", float64(r)/1e6)
}
