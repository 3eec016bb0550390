"""Connects a fit with the runs in its directory.

    _jobs                     the plan of the job, and the run that it begins or resumes
    _identity                 the start, the fed data and the callbacks, by which a run is recognized too
    _legend                   what the live page is told
    _loading                  `load`, which gives a model the state of a stored run
"""
