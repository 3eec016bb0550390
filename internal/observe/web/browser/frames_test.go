package browser

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/tracing"
	"github.com/chromedp/chromedp"
)

// BenchmarkFrames measures the processor time of the frames in which a page draws a hundred runs of ten thousand points, while they
// grow five times a second and the mouse moves over them. A screen shows 60 frames a second if none takes more than 16 ms.
func BenchmarkFrames(b *testing.B) {
	p := open(b, address(b, program(b, "serve"))+"/many/")
	await[bool](p, `document.querySelectorAll('.runs li').length === 100`)
	var frames []float64 // milliseconds
	for b.Loop() {
		frames = append(frames, p.frames(3*time.Second)...)
	}
	slices.Sort(frames)
	b.ReportMetric(frames[len(frames)/2], "ms/median")
	b.ReportMetric(frames[len(frames)*95/100], "ms/95%")
	b.ReportMetric(frames[len(frames)-1], "ms/longest")
	b.ReportMetric(float64(len(frames)), "frames")
}

// frames returns the processor time of each frame's script during a time in which the mouse moves, in milliseconds.
func (p page) frames(during time.Duration) (all []float64) {
	p.t.Helper()
	ctx, stop := context.WithCancel(p.ctx)
	defer stop()
	done := make(chan struct{})
	err := chromedp.Listen(ctx, func(event any) {
		switch e := event.(type) {
		case *tracing.EventDataCollected:
			for _, entry := range e.Value {
				all = append(all, frameTime(entry)...)
			}
		case *tracing.EventTracingComplete:
			close(done)
		}
	})
	if err == nil {
		config := &tracing.TraceConfig{IncludedCategories: []string{"devtools.timeline"}}
		_, err = chromedp.Call(p.ctx, tracing.Start, tracing.StartParams{TraceConfig: config})
	}
	for end := time.Now().Add(during); err == nil && time.Now().Before(end); {
		x := 200 + float64(time.Until(end).Milliseconds()%600)
		err = chromedp.Do(p.ctx, chromedp.MouseEvent("mouseMoved", x, 400), chromedp.Sleep(30*time.Millisecond))
	}
	if err == nil {
		_, err = chromedp.Call(p.ctx, tracing.End, cdp.Empty{})
	}
	if err != nil {
		p.t.Fatal(err)
	}
	<-done
	return all
}

// frameTime returns the time of an entry if it is that of a frame's script.
func frameTime(entry []byte) []float64 {
	var e struct {
		Name string
		Tdur float64 // microseconds
	}
	if err := json.Unmarshal(entry, &e); err != nil || e.Name != "FireAnimationFrame" || e.Tdur == 0 {
		return nil
	}
	return []float64{e.Tdur / 1000}
}
