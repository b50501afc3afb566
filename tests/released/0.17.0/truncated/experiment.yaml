name: truncated
axes:
  policy:
    packs: {score: {"packs.py:Packs": 1}}
    both: {score: {"packs.py:Packs": 1, "packs.py:Spreads": 1}}
  seed: [1]
trace: {path: trace, replay: {decisions: none}}
