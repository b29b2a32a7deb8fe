import { printable } from "../../src/telemetry/printable.ts";

/** Prints aligned status lines, each prefixed with the elapsed time. */
export interface Terminal {
  step(word: string, text: string): void;
  text(lines: string): void;
}

const WORD_WIDTH = 10;

export function createTerminal(begun: number, write: (line: string) => void = console.log): Terminal {
  return {
    step(word, text) {
      const seconds = ((Date.now() - begun) / 1000).toFixed(1).padStart(5);
      write(`${seconds}s  ${word.padEnd(WORD_WIDTH)}  ${text.split("\n").map(printable).join("\n  ")}`);
    },
    text: (lines) => write(lines),
  };
}
