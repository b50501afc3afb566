# Published power figures in watts.

# Idle and full load of one hardware thread, the mean over the SPECpower_ssj2008 results of the architecture
# (cloud-carbon-footprint/ccf-coefficients, March 2026, Apache-2.0).
per_thread:
  Sandy Bridge: [2.21, 8.63]
  Ivy Bridge: [1.71, 5.56]
  Haswell: [1.86, 5.60]
  Broadwell: [0.71, 3.69]
  Skylake: [0.61, 4.10]
  Cascade Lake: [0.69, 4.06]
  Ice Lake: [0.77, 3.76]
  Sapphire Rapids: [1.04, 4.16]
  Emerald Rapids: [0.81, 4.48]
  Granite Rapids: [0.58, 2.53]
  EPYC 1st Gen: [0.85, 2.60]
  EPYC 2nd Gen: [0.47, 1.69]
  EPYC 3rd Gen: [0.46, 1.96]
  EPYC 4th Gen: [0.74, 2.28]

# Whole machines at 0, 10, ... 100 % load, as SPECpower_ssj2008 measured them (Beloglazov and Buyya, 2012, table 5).
machines:
  HP ProLiant ML110 G4: [86, 89.4, 92.6, 96, 99.5, 102, 106, 108, 112, 114, 117]
  HP ProLiant ML110 G5: [93.7, 97, 101, 105, 110, 116, 121, 125, 129, 133, 135]

# One device, idle and busy (Lettich et al., CCGrid 2025, from NVIDIA's data sheets). G1, G2 and G3 are the names under
# which Alibaba's traces hide a model; that paper assumes these figures for them.
gpus:
  T4: [10, 70]
  A10: [30, 150]
  P100: [25, 250]
  V100: [30, 300]
  V100M16: [30, 300]
  V100M32: [30, 300]
  A100: [50, 400]
  G1: [25, 250]
  G2: [25, 250]
  G3: [25, 250]
