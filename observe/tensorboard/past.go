package tensorboard

import (
	"bytes"
	"context"
	"io/fs"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/panics"
	"github.com/dlnode/dlnode/observe/tensorboard/internal/eventpb"
)

// Nodes send each other the histograms and images of epochs that one of them missed. An answer is an [eventpb.Past].

// pastName is the name of the payload with histograms and images that nodes exchange.
const pastName = "tensorboard"

// Time limits for requests to other nodes.
const (
	askTimeout   = 20 * time.Second // for all requests about one epoch
	awaitTimeout = 5 * time.Second  // for the requested node to write the epoch
)

// Past returns the histograms and images of an epoch and of later ones. It serves pastName to other nodes.
func (w *Writer) Past(ctx context.Context, epoch int64) ([]byte, error) {
	defer panics.Log(w.cfg.Log, "the TensorBoard writer")
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	for {
		answer, news, err := w.encodePast(epoch)
		if news == nil {
			return answer, err
		}
		if !notify.Wait(ctx, news, 0) {
			return nil, nil
		}
	}
}

// encodePast is Past without waiting. If this node has yet to write the epoch, it returns a channel that is closed when that may have
// changed.
func (w *Writer) encodePast(epoch int64) (answer []byte, news <-chan struct{}, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.started || w.err != nil {
		return nil, nil, fs.ErrNotExist
	}
	if !w.train.has(epochLoss, epoch) && !w.asking {
		return nil, w.news.Next(), nil
	}
	through := w.train.last[epochLoss]
	var parts [2]map[int64][][]byte // by epoch
	for i, l := range []*log{w.train, w.validation} {
		if parts[i], through, err = l.summaries(epoch, through); err != nil {
			return nil, nil, err
		}
	}
	if parts[0][epoch] == nil && parts[1][epoch] == nil {
		return nil, nil, nil
	}
	var past eventpb.Past
	for e := epoch; e <= through; e++ {
		past.Train = append(past.Train, parts[0][e]...)
		past.Validation = append(past.Validation, parts[1][e]...)
	}
	return encode(&past), nil, nil
}

// summaries returns the histograms and images of a range of epochs, as encoded events. If they are too large, it
// returns only the first epochs; last is the last complete one.
func (l *log) summaries(from, through int64) (of map[int64][][]byte, last int64, err error) {
	files, err := filepath.Glob(filepath.Join(l.dir, filePrefix+"*"))
	if err != nil {
		return nil, 0, err
	}
	of = map[int64][][]byte{}
	size := 0
	for _, f := range files { // Glob sorts them
		if err := readEvents(f, func(e event, message []byte) error {
			if !e.summary || e.step < from || e.step > through {
				return nil
			}
			if size >= agent.MaxTold/2 && of[e.step] == nil {
				through = e.step - 1
				return errStop
			}
			of[e.step] = append(of[e.step], bytes.Clone(message))
			size += len(message)
			return nil
		}); err != nil {
			return nil, 0, err
		}
	}
	return of, through, nil
}

// backfill returns another node's histograms and images of an epoch. If ask is set and no complete answer is cached, it asks the nodes
// until it has one.
func (w *Writer) backfill(epoch int64, ask bool, isComplete func([]entry) bool) []entry {
	if ask && !isComplete(w.copied[epoch]) && w.cfg.Ask != nil {
		w.setAsking(true)
		ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
		w.cfg.Ask(ctx, pastName, epoch, func(_ string, answer []byte) bool {
			if received := entriesIn(answer); len(received[epoch]) > len(w.copied[epoch]) {
				w.copied = received
			}
			return isComplete(w.copied[epoch])
		})
		cancel()
		w.setAsking(false)
	}
	all := w.copied[epoch]
	delete(w.copied, epoch)
	return all
}

// setAsking records whether this node is backfilling. Meanwhile it doesn't make other nodes wait for epochs that it is missing itself.
func (w *Writer) setAsking(is bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asking = is
	w.news.Send()
}

// entriesIn reads the answer of another node, by epoch. An invalid answer has none, so the next node is asked.
func entriesIn(answer []byte) map[int64][]entry {
	var past eventpb.Past
	if proto.Unmarshal(answer, &past) != nil {
		return nil
	}
	all := map[int64][]entry{}
	add := func(messages [][]byte, isValidation bool) {
		for _, message := range messages {
			if e := parseEvent(message); e.summary {
				all[e.step] = append(all[e.step], entry{isValidation, e.tag, e.value})
			}
		}
	}
	add(past.Train, false)
	add(past.Validation, true)
	return all
}
