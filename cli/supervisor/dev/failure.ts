import { CommandError, exitCodes } from "../../exit-codes.ts";

/** An expected failure to start the dev cluster or one of its nodes. */
export class DevFailure extends CommandError {
  constructor(message: string) {
    super(exitCodes.failed, message);
  }
}
