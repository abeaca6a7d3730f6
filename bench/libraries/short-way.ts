/** No short way: node:http serves every client. */
export class ShortWay {
  takeAnswer = (): undefined => undefined;
  isBusy = (): boolean => false;
}
