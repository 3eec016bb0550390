"""Connects a fit with the runs in its directory.

    _jobs                     the plan of the job, and the run that it begins or resumes
    _identity                 the start and the fed data, by which a run is recognized too
    _effects                  the work of the callbacks, without which a stored result is not taken
    _legend, _page            what the live page is told of a run; of the whole fit
    _loading                  `load`, which gives a model the state of a stored run
"""
