// SipHash-2-4 (Aumasson and Bernstein), a keyed hash for short messages. It saves this program a library dependency.
#pragma once

#include <cstddef>
#include <cstdint>

namespace holdfast::beacon {

struct SipKey {
  uint64_t low = 0;
  uint64_t high = 0;
};

inline uint64_t SipHash(const SipKey& key, const void* data, size_t bytes) {
  uint64_t v[4] = {key.low ^ 0x736f6d6570736575, key.high ^ 0x646f72616e646f6d, key.low ^ 0x6c7967656e657261,
                   key.high ^ 0x7465646279746573};
  const auto rotate = [](uint64_t word, int bits) { return word << bits | word >> (64 - bits); };
  const auto mix = [&](int to, int from, int bits) {
    v[to] += v[from];
    v[from] = rotate(v[from], bits) ^ v[to];
  };
  const auto rounds = [&](int count) {
    for (int i = 0; i < count; i++) {
      mix(0, 1, 13);
      v[0] = rotate(v[0], 32);
      mix(2, 3, 16);
      mix(0, 3, 21);
      mix(2, 1, 17);
      v[2] = rotate(v[2], 32);
    }
  };
  for (size_t at = 0; at <= bytes; at += 8) {
    // The last word has the bytes that are left, and the length.
    uint64_t word = at + 8 > bytes ? static_cast<uint64_t>(bytes) << 56 : 0;
    for (size_t i = 0; i < 8 && at + i < bytes; i++) word |= uint64_t{static_cast<const uint8_t*>(data)[at + i]} << 8 * i;
    v[3] ^= word;
    rounds(2);
    v[0] ^= word;
  }
  v[2] ^= 0xff;
  rounds(4);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
}

}  // namespace holdfast::beacon
