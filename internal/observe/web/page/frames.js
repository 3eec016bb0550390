// Scheduling of drawing work in short animation frames.

const budget = 6; // milliseconds of work in a frame

// sliced returns a function that schedules work, a generator that yields wherever it can be interrupted. When a frame's budget is
// used up, the work continues in the next frame. Calls during the work run it once more afterwards.
export function sliced(work) {
  let steps = null;
  let again = false;
  let waiting = false;
  const wait = () => {
    if (!waiting) requestAnimationFrame(frame);
    waiting = true;
  };
  function frame() {
    waiting = false;
    const end = performance.now() + budget;
    if (!steps) {
      steps = work();
      again = false;
    }
    while (steps && performance.now() < end) if (steps.next().done) steps = null;
    if (steps || again) wait();
  }
  return () => {
    again = true;
    wait();
  };
}

// framed returns a function that runs work once in the next frame, however often it is called before then.
export function framed(work) {
  let waiting = false;
  return () => {
    if (!waiting)
      requestAnimationFrame(() => {
        waiting = false;
        work();
      });
    waiting = true;
  };
}
