"""Building blocks of controllers: work queues, ownership, conditions and events."""
