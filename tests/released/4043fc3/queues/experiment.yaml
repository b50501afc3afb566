name: queues
axes:
  policy:
    Fifo: {filter: [Fifo]}
    ShortestRemainingTime: {filter: [ShortestRemainingTime]}
    DominantResourceFairness: {filter: [DominantResourceFairness]}
    FairShare: {filter: [FairShare]}
trace:
  path: ../trace
  replay: {mode: timestamp, estimates: run-time}
