/** Imitates a number of bn.js 5, whose JSON is hexadecimal without `0x`. */
export class BN {
  static readonly wordSize = 26;
  readonly words: readonly number[];
  constructor(value: number) {
    this.words = [value];
  }
  toString = (base = 10) => this.words[0]?.toString(base);
  toJSON = () => this.toString(16);
}
