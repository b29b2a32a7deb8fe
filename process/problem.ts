/** An expected error of a command. Its message is shown to the user without a stack trace. */
export class Problem extends Error {
  override readonly name = "Problem";
  readonly exitCode: number;

  constructor(sentence: string, exitCode = 1) {
    // The sentence may end with the message of another error, which has a full stop already.
    super(sentence.replace(/\.\.$/, "."));
    this.exitCode = exitCode;
  }
}

/** An unknown command or a wrong flag. The usage of the command is shown after the message. */
export class UsageProblem extends Problem {
  constructor(sentence: string) {
    super(sentence, 2);
  }
}
