package rpc

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/sys/samehost"
)

func TestACorruptMailboxEndsTheGroup(t *testing.T) {
	for name, corrupt := range map[string]func(m *samehost.Memory){
		"too many bytes": func(m *samehost.Memory) { word(m.Own, mailSentOffset).Store(1 << 20) },
		"a torn message": func(m *samehost.Memory) { word(m.Own, mailSentOffset).Store(12) },
		"a long message": func(m *samehost.Memory) {
			word(m.Own, mailOffset).Store(1000)
			word(m.Own, mailSentOffset).Store(64)
		},
		"a message beyond the end": func(m *samehost.Memory) {
			word(m.Own, mailOffset).Store(1 << 63)
			word(m.Own, mailSentOffset).Store(64)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := sharer(t)
			s, m := openSharing(t, n)
			corrupt(m)
			if err := s.SendMsg(newMessage(pad())); err != nil {
				t.Fatal(err)
			}
			if d := wait(t, "Down", n.down); d.Blame != "node-0" || !strings.Contains(d.Reason, "mailbox is corrupt") {
				t.Errorf("blames %q: %s", d.Blame, d.Reason)
			}
		})
	}
}

func TestSmallMessagesNeedNoStream(t *testing.T) {
	nodes := newSharingWorld(t, 3, SharedMemory, nil)
	up(t, nodes)
	for seq := range uint64(50) {
		reduce(t, nodes, seq+1, int(seq)*1000)
	}
	nodes[0].group.Close(allreduce.Orderly, "", "the end")
	for _, n := range nodes {
		n.group.Wait()
		for _, l := range n.group.links {
			// Only messages before the other end was ready take the stream: those that measure the link.
			if l != nil && l.streamSent > pingSteps+burstSteps+bulkSteps {
				t.Errorf("%s sent %d messages to %s over the stream", n.id, l.streamSent, l.name())
			}
		}
	}
}

// Summands in float32 are copied or sent in place by their own length, not by that of their float64. gRPC never releases small buffers, so
// one that is sent in place would keep its op from ending.
func TestShortSummandsOfEverySmallLengthArrive(t *testing.T) {
	const world = 5
	nodes := newSharingWorld(t, world, SharedMemory, nil)
	up(t, nodes)
	seq := uint64(0)
	for chunk := smallShared/8 - 2; chunk <= smallShared/4+2; chunk += 3 {
		for _, algorithm := range []allreduce.Algorithm{allreduce.Ring, allreduce.Direct} {
			seq++
			for _, n := range nodes {
				op := n.op(seq, world*chunk)
				op.Algorithm, op.Short = algorithm, func() bool { return true }
				for i := range op.Vec {
					op.Vec[i], op.Out[i] = -1, float32(i)
				}
				n.group.Start(op)
			}
			for _, n := range nodes {
				for i, x := range wait(t, "result of "+n.id, n.done).out {
					if x != float32(i*world) {
						t.Fatalf("%s, chunks of %d elements: element %d is %v", n.id, chunk, i, x)
					}
				}
			}
		}
	}
}
